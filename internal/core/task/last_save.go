package task

// LastSave names the latest save that was applied to a task. The saves of an attempt are numbered without gaps, so
// it shows whether a worker has got answers that the store has lost since.
type LastSave struct {
	Attempt int32
	Number  uint32
	// Names is Run.Names as of then. An older balancer adds names, and leaves LastSave as it is.
	Names int32
}

// LastSaveOf returns the number of an attempt's latest save, which is 0 before its first; false if that is not known.
func (r Run) LastSaveOf(attempt int32) (number uint32, known bool) {
	if r.LastSave.Attempt == attempt {
		number = r.LastSave.Number
	}
	laterRecord := r.Journal.Attempt == attempt && r.Journal.Save > number
	return number, int(r.LastSave.Names) == r.Names && !laterRecord
}
