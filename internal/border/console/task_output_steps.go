package console

// stepSpans says which step has sent each part of some data, in the order of the data.
type stepSpans []stepSpan

type stepSpan struct {
	step  string // empty outside steps
	bytes int    // above 0
}

// add notes that the data has grown.
func (s *stepSpans) add(step string, bytes int) {
	if last := len(*s) - 1; last >= 0 && (*s)[last].step == step {
		(*s)[last].bytes += bytes
	} else if bytes > 0 {
		*s = append(*s, stepSpan{step, bytes})
	}
}

// cut notes that the data has lost its first bytes.
func (s *stepSpans) cut(bytes int) {
	for bytes > 0 {
		first := &(*s)[0]
		n := min(bytes, first.bytes)
		bytes -= n
		first.bytes -= n
		if first.bytes == 0 {
			*s = (*s)[1:]
		}
	}
}

// discard returns a copy of the data without the parts of a step, or the data itself if step is empty.
func (s *stepSpans) discard(data []byte, step string) (kept []byte) {
	if step == "" {
		return data
	}
	var spans stepSpans
	for _, span := range *s {
		if span.step != step {
			kept = append(kept, data[:span.bytes]...)
			spans.add(span.step, span.bytes)
		}
		data = data[span.bytes:]
	}
	*s = spans
	return kept
}

// stepTail is the end of a task's data.
type stepTail struct {
	tail
	steps stepSpans // of tail.bytes
}

func (t *stepTail) add(step string, more []byte) {
	whole := len(t.bytes) + len(more)
	t.steps.add(step, len(more))
	t.tail.add(more)
	t.steps.cut(whole - len(t.bytes))
}

// discard removes the data of a step that runs again. It does nothing if step is empty.
func (t *stepTail) discard(step string) { t.bytes = t.steps.discard(t.bytes, step) }
