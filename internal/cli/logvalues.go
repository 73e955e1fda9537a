package cli

import (
	"fmt"
	"log/slog"

	"reparto/internal/text/clip"
)

// maxText is the length above which a logged value or a command's error is shortened, in bytes.
// A failure's message and the stack of a panic fit.
const maxText = 16 << 10

// shorten removes the middle of a long text, which then quotes a large input.
func shorten(text string) string { return clip.Ends(text, maxText, 1<<10) }

// shortenValue is a ReplaceAttr function that shortens texts and errors.
func shortenValue(_ []string, a slog.Attr) slog.Attr {
	var text string
	switch a.Value.Kind() {
	case slog.KindString:
		text = a.Value.String()
	case slog.KindAny:
		if err, ok := a.Value.Any().(error); ok {
			text = fmt.Sprint(err) // unlike Error, it accepts a nil pointer
		}
	}
	if len(text) > maxText {
		a.Value = slog.StringValue(shorten(text))
	}
	return a
}
