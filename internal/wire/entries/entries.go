// Package entries counts the entries of the lists and maps in a message that is still
// encoded. An entry of two bytes becomes hundreds of bytes when it is decoded, so a limit on
// the size of a message does not limit the memory that it takes.
//
//	if err := entries.Check(m.ProtoReflect().Descriptor(), encoded); err != nil { … }
//	err := proto.Unmarshal(encoded, m)
//
// The limits are above those of the contract, which the receiver checks after decoding. A
// request that is only somewhat too large therefore gets the error of that check, which may
// concern one task of a batch.
package entries

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Default limits. Each applies to all occurrences of a field in a message together, such as
// the metadata of all tasks of a batch.
const (
	maxInList = 1 << 12
	maxInMap  = 1 << 17
)

// limit is how many entries a field may have: most, and one more for each bytesEach bytes of
// the message, unless that is 0.
type limit struct{ most, bytesEach int }

func (l limit) forSize(bytes int) int {
	if l.bytesEach == 0 {
		return l.most
	}
	return l.most + bytes/l.bytesEach
}

// longLists are the lists that may have more than maxInList entries.
var longLists = map[protoreflect.FullName]limit{
	"reparto.v1.SubmitStreamRequest.cancel_numbers": {most: 1 << 20},
	"reparto.v1.WorkRequest.progress":               {most: 1 << 17},
	"reparto.v1.WorkRequest.output":                 {most: 1 << 15},
	"reparto.v1.Output.items":                       {most: 1 << 15},
	"reparto.v1.Register.running":                   {most: 1 << 17},
	"reparto.v1.After.task_ids":                     {most: 1 << 19},
	"reparto.v1.AssignTask.steps":                   {most: 1 << 16},
	"reparto.v1.Saved.inputs":                       {most: 1 << 16},
	"reparto.v1.TaskResult.suspend":                 {most: 1 << 17},
	"reparto.v1.Suspend.children":                   {most: 1 << 19},
	"reparto.v1.Suspend.signals":                    {most: 1 << 17},
	"reparto.v1.Receive.signals":                    {most: 1 << 17},
	"reparto.v1.Save.poll":                          {most: 1 << 17},
	"reparto.v1.Saved.end_us":                       {most: 1 << 17},
	"reparto.v1.BeginAgain.undelivered":             {most: 1 << 17},
	"reparto.v1.AssignTask.inputs":                  {most: 1 << 16},
	"reparto.v1.AssignTask.repeat_steps":            {most: 1 << 17},
	"reparto.v1.Save.failed_steps":                  {most: 1 << 17},
	"reparto.v1.TaskResult.failed_steps":            {most: 1 << 17},
	"reparto.v1.TaskResult.repeated_steps":          {most: 1 << 19},
	"reparto.v1.AssignTask.journal":                 {most: 1 << 17},

	"reparto.link.v1.Report.offers":    {most: 1 << 17},
	"reparto.link.v1.Running.offers":   {most: 1 << 17},
	"reparto.link.v1.Results.slots":    {most: 1 << 17},
	"reparto.link.v1.Hello.journals":   {most: 1 << 17},
	"reparto.link.v1.Task.inputs":      {most: 1 << 16},
	"reparto.link.v1.Task.steps":       {most: 1 << 16},
	"reparto.link.v1.Task.run_journal": {most: 1 << 17},
	"reparto.link.v1.Result.suspend":   {most: 1 << 18},
	"reparto.link.v1.Suspend.children": {most: 1 << 20},
	"reparto.link.v1.Assign.acked":     {most: 1 << 20},
	"reparto.link.v1.Offer.functions":  {most: 1 << 21},
	"reparto.link.v1.Offer.repeatable": {most: 1 << 21},

	"reparto.link.v1.Task.repeat_steps":     {most: 1 << 17},
	"reparto.link.v1.Result.failed_steps":   {most: 1 << 15},
	"reparto.link.v1.Result.repeated_steps": {most: 1 << 17},

	"reparto.link.v1.Description.functions": {most: 1 << 17},
	// These have an entry for each task that a peer runs. Its token and offer take 13 bytes.
	"reparto.link.v1.Running.tasks":    {most: maxInList, bytesEach: 13},
	"reparto.link.v1.Results.progress": {most: maxInList, bytesEach: 13},
}

func limitOf(f protoreflect.FieldDescriptor) limit {
	if f.IsMap() {
		return limit{most: maxInMap}
	}
	if l, ok := longLists[f.FullName()]; ok {
		return l
	}
	return limit{most: maxInList}
}

// TooManyError is the error for a message with too many entries.
type TooManyError struct {
	Field string // its name in the contract, or as the JSON has it
	Limit int
}

func (e *TooManyError) Error() string { return e.Field + ": " + e.Problem() }

// Problem describes the error without the name of the field.
func (e *TooManyError) Problem() string {
	return fmt.Sprintf("has more than %d entries in one message, so the message was not decoded; send fewer", e.Limit)
}
