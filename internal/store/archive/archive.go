// Package archive moves a store of durable tasks: it exports the store to a file, and
// imports the file into a store of any kind, or copies one store to another.
//
//	counts, err := archive.Export(ctx, from, file, progress)
//	counts, err := archive.Import(ctx, to, file, progress)
//	counts, err := archive.Copy(ctx, from, to, progress)
//
// Format of an archive:
//
//	"reparto-archive 3\n"      the format's version
//	entry...                   kind (1 byte), length (uvarint), sum, body, sum
//
// The entries are first the settings, then the tasks in any order, then the end, which
// has no body. A sum is the CRC-32C of all previous bytes of the stream except other
// sums, in 4 bytes, little-endian. It detects a stream that was cut or changed, or that
// lacks an entry. It does not protect against deliberate changes.
//
// To add a kind of entry, increase version. Import must still read the older ones.
package archive

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"reparto/internal/core/task"
)

const (
	magic   = "reparto-archive "
	version = 3
)

// Kinds of entries.
const (
	pausedEntry  = 'p' // the name of a paused function; only in version 1
	settingEntry = 's' // a setting: kind (1 byte), length of the name (uvarint), name, body
	taskEntry    = 't' // a task, encoded by record.AppendTask
	notesEntry   = 'n' // the notes of the next task, encoded by record.AppendNotes; since version 3
	endEntry     = 'e'
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Source is a store to export. It must not be written to during the export.
// dispatch.Store documents the methods.
type Source interface {
	Settings(ctx context.Context) ([]task.Setting, error)
	ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error)
	Get(ctx context.Context, id string) (*task.Record, error)
	Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error)
	List(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
}

// Target is an empty store.
type Target interface {
	Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error)
}

// Counts holds the numbers of exported or imported items.
type Counts struct {
	Tasks    int
	Settings int // including paused functions
	Bytes    int64
}

const (
	listPage = 1000
	// One Write has at most this many tasks. It is sent once its payloads and results
	// reach writeBytes.
	writeTasks = 1000
	writeBytes = 8 << 20
)

// isCopied reports whether a copy of the store gets the settings of a kind. It has other node journals than its homes
// name, and must not collect the original's objects in a blob store.
func isCopied(kind task.SettingKind) bool {
	return !slices.Contains([]task.SettingKind{task.Home, task.BlobTag, task.BlobMark, task.RosterMark}, kind)
}

// each calls f with every change that is needed to turn an empty store into a copy of
// from. It holds one page of records without payloads and one complete task in memory.
func each(ctx context.Context, from Source, f func(task.Change) error) error {
	settings, err := from.Settings(ctx)
	if err != nil {
		return err
	}
	for i := range settings {
		if !isCopied(settings[i].Kind) {
			continue
		}
		if err := f(task.Change{Setting: &settings[i]}); err != nil {
			return err
		}
	}
	for _, kind := range [...]task.SettingKind{task.StartMark, task.EndMark} {
		if err := eachMark(ctx, from, kind, f); err != nil {
			return err
		}
	}
	for before := ""; ; {
		page, next, err := from.List(ctx, task.Query{Before: before, Limit: listPage})
		if err != nil {
			return err
		}
		for i := range page {
			r, err := from.Get(ctx, page[i].ID)
			if err != nil {
				return err
			}
			if r == nil {
				return fmt.Errorf("task %s is listed, and is not there: the data is damaged, or a balancer uses it", page[i].ID)
			}
			r.EraseAuthorization() // releases up to 0.13.0 kept it
			r.PayloadBytes = len(r.Payload)
			r.Journal = task.Journal{} // the new store assigns its own node journal
			var notes map[string][]task.Note
			if r.HasNotes() {
				if notes, err = from.Notes(ctx, task.NoteQuery{TaskIDs: []string{r.ID}}); err != nil {
					return err
				}
			}
			if err := f(task.Change{Record: r, New: true, Notes: notes[r.ID]}); err != nil {
				return err
			}
		}
		if before = next; before == "" {
			return nil
		}
	}
}

// batch collects changes for one Write.
type batch struct {
	to      Target
	changes []task.Change
	bytes   int
}

func (b *batch) add(ctx context.Context, c task.Change) error {
	b.changes = append(b.changes, c)
	if c.Record != nil {
		b.bytes += len(c.Record.Payload) + len(c.Record.Outcome.Result) + task.NoteBytes(c.Notes)
	}
	if len(b.changes) < writeTasks && b.bytes < writeBytes {
		return nil
	}
	return b.write(ctx)
}

func (b *batch) write(ctx context.Context) error {
	verdicts, err := b.to.Write(ctx, b.changes)
	if err != nil {
		return err
	}
	// Two records can look like the original of one unique hash, as when an older balancer has retried one of them. Both
	// tasks were acknowledged, so the later one is stored as an ordinary task.
	duplicates := &batch{to: b.to}
	for i, v := range verdicts {
		if v.Code == task.Conflict && b.changes[i].TakesUnique() {
			b.changes[i].Record.ClearUnique()
			duplicates.changes = append(duplicates.changes, b.changes[i])
		} else if v.Code != task.Stored {
			err = errors.Join(err, fmt.Errorf("the store refuses %s: %s", b.changes[i].Key(), v.Reason))
		}
	}
	if err == nil && len(duplicates.changes) > 0 {
		err = duplicates.write(ctx)
	}
	clear(b.changes)
	b.changes, b.bytes = b.changes[:0], 0
	return err
}

// eachMark calls f with each mark of a kind.
func eachMark(ctx context.Context, from Source, kind task.SettingKind, f func(task.Change) error) error {
	for r := (task.SettingRange{Kind: kind, Limit: listPage}); ; {
		page, err := from.ReadSettings(ctx, r)
		for i := 0; i < len(page) && err == nil; i++ {
			r.From = page[i].Name + "\x00"
			if kind == task.StartMark {
				page[i].Name = task.ForAllJournals(page[i].Name)
			}
			err = f(task.Change{Setting: &page[i]})
		}
		if err != nil || len(page) < r.Limit {
			return err
		}
	}
}
