package commands

import (
	"testing"

	"github.com/spf13/pflag"

	"reparto/internal/test/testkit"
)

// allTaskFlags gives a value to each flag that add defines.
func allTaskFlags(t *testing.T, add func(*taskFlags, *pflag.FlagSet)) *taskFlags {
	f, s := &taskFlags{}, pflag.NewFlagSet("", pflag.ContinueOnError)
	add(f, s)
	s.VisitAll(func(flag *pflag.Flag) {
		for _, value := range []string{"2100-01-01", "1s", "1", "a=b"} {
			if flag.Value.Set(value) == nil {
				return
			}
		}
		t.Fatalf("--%s takes none of the values", flag.Name)
	})
	return f
}

func TestTaskFlags_AllGiven_SetEveryField(t *testing.T) {
	durable := allTaskFlags(t, (*taskFlags).addDurable)
	durable.after.files = nil
	if err := durable.complete("f"); err != nil {
		t.Fatal(err)
	}
	for _, task := range []any{durable.task, allTaskFlags(t, (*taskFlags).addTemplate).template("f"), allTaskFlags(t, (*taskFlags).addSubmitted).submitted("f")} {
		// submit has flags of its own for three of these.
		if zero := testkit.ZeroFields(task, "Payload", "Timeout", "FailFast", "Idempotent", "Linger"); zero != nil {
			t.Errorf("no flag sets %v of a %T", zero, task)
		}
	}
}
