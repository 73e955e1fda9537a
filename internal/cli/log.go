package cli

import (
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/pflag"

	"reparto/internal/border/textport/classiclog"
	"reparto/internal/host/flagunit"
	"reparto/internal/text/visible"
)

// Log implements the flags --log and --log-level, and --log-rate if AddRateFlag was
// called.
type Log struct {
	form      Choice
	levelName Choice
	level     slog.LevelVar // of the running logger
	perSecond int           // lines with the same message; 0: no limit
}

// AddLogFlags adds --log and --log-level, with level as its default. Use the Log only
// after the flags are parsed.
func AddLogFlags(flags *pflag.FlagSet, level slog.Level) *Log {
	l := &Log{
		form:      Choice{"text", []string{"text", "json", "classic"}},
		levelName: Choice{strings.ToLower(level.String()), []string{"debug", "info", "warn", "error"}},
	}
	flags.Var(&l.form, "log", "format of the log: text or json on standard error, or classic: the lines of the old programs on standard output")
	flags.Var(&l.levelName, "log-level", "lowest `LEVEL` to log: debug (each task), info, warn or error; ignored with --log classic")
	return l
}

// logOf returns a Log with the format and the level of a command's flags; see AddLogFlags.
func logOf(flags *pflag.FlagSet) *Log {
	form, level := flags.Lookup("log"), flags.Lookup("log-level")
	return &Log{form: Choice{Value: form.Value.String()}, levelName: Choice{Value: level.Value.String()}}
}

// AddRateFlag adds --log-rate, for a command with peers that can cause log lines.
func (l *Log) AddRateFlag(flags *pflag.FlagSet) {
	flagunit.Rate(flags, &l.perSecond, "log-rate", 10, "maximum log lines a second with the same message, after a burst of 100 times as many; the next line counts those left out; 0: no limit")
}

// Classic reports whether --log selects the log lines of the old programs.
func (l *Log) Classic() bool { return l.form.Value == "classic" }

// Logger returns the logger that the flags select. Formats text and json go to stderr,
// classic goes to stdout as in the old programs; there, warnings and errors for which the
// old programs had no line go to stderr as text. o configures the classic format.
func (l *Log) Logger(stdout, stderr io.Writer, o classiclog.Options) *slog.Logger {
	l.SetLevel(l)
	options := &slog.HandlerOptions{Level: &l.level, ReplaceAttr: shortenValue}
	var h slog.Handler
	from := slog.LevelInfo
	switch l.form.Value {
	case "classic":
		o.Other = slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: shortenValue})
		h, from = classiclog.New(stdout, o), slog.LevelWarn // scripts count the lines about workers, which have level info
	case "json":
		h = slog.NewJSONHandler(visible.JSONWriter(stderr), options)
	default:
		h = slog.NewTextHandler(stderr, options)
	}
	if l.perSecond > 0 {
		h = newLimitedLog(h, from, l.perSecond)
	}
	return slog.New(h)
}

// SetLevel takes over the log level of another Log's flags. It may be called at any
// time.
func (l *Log) SetLevel(from *Log) {
	_ = l.level.UnmarshalText([]byte(from.levelName.Value)) // slog knows each name that the flag accepts
}
