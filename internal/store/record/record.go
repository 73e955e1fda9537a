// Package record encodes durable tasks for stores: for the file store, an archive, or a
// column of a database.
//
//	value = record.Append(value[:0], r, false) // changes with the task
//	content := record.AppendContent(nil, &r.Task) // is written once
//
//	var d record.Decoder
//	_, err := d.Record(value, r, record.All)
//	err = d.Content(content, &r.Task)
//
// Each value begins with the version of its encoding, and a Decoder reads all versions. A new
// field needs no new version: it is an entry in taggedFields, whose tag says whether a balancer
// that does not know it may run the task. A task without such fields is written in an older
// version, which balancers from before the tagged fields can read.
package record
