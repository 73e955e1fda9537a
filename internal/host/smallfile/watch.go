package smallfile

import (
	"context"
	"time"
)

// Watch reads a file at every interval until ctx ends. When the content differs from known,
// or from what Watch reported last, it calls changed with the new content, or with the error
// if the file can't be read. A change counts once two checks in a row have seen it, because
// half a file may be valid and mean something else.
func Watch(ctx context.Context, name string, known []byte, every time.Duration, changed func(text []byte, err error)) {
	type content struct{ text, problem string }
	reported := content{text: string(known)}
	previous := reported
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		text, err := ReadAgain(name)
		now := content{text: string(text)}
		if err != nil {
			now.problem = err.Error()
		}
		if now == previous && now != reported {
			reported = now
			changed(text, err)
		}
		previous = now
	}
}
