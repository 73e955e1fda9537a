package limitform

import (
	"slices"
	"testing"

	"reparto/internal/core/task"
)

// fromFlags returns the limits that flags set, given as names and values in turn.
func fromFlags(t *testing.T, flags ...string) (l task.FunctionLimits) {
	t.Helper()
	given := map[string]string{}
	for flag := range slices.Chunk(flags, 2) {
		if err := AddFlag(given, flag[0], flag[1]); err != nil {
			t.Fatal(err)
		}
	}
	for _, f := range Fields {
		if err := f.Set(&l, given[f.Name]); err != nil {
			t.Fatalf("%q: %v", flags, err)
		}
	}
	return l
}

func TestPatterns_SpacesAroundNamesAndValues_AreIgnored(t *testing.T) {
	const want = "acme=2\nbig co*=3"
	for _, text := range []string{
		"acme = 2\nbig co* = 3", " acme=2 \n  big co*=3 ", "\tacme\t=\t2\t\r\n \r\n\r\nbig co*\u00a0=3\r\n",
	} {
		l := fromFlags(t,
			"key-max-running", text, "key-weight", text, "key-burst", text, "key-rate", " acme = 1/s\r\nbig co* =\t1/s")
		for _, got := range []string{getMaxRunningFor(&l), getWeights(&l), getBurstsFor(&l)} {
			if got != want {
				t.Errorf("%q gives %q, want %q", text, got, want)
			}
		}
	}
}

func TestPatterns_KeysWithSpacesOrQuotes_SurviveTheirText(t *testing.T) {
	for _, pattern := range []string{"acme ", " acme", " *", `"acme"`, `"acme "`, `"`, "a=b", `"a=b "`} {
		want := []task.KeyWeight{{Pattern: pattern, Weight: 2}}
		text := getWeights(&task.FunctionLimits{Weights: want})
		if got := fromFlags(t, "key-weight", text).Weights; !slices.Equal(got, want) {
			t.Errorf("the pattern %q has the text %q, which is read as %+v", pattern, text, got)
		}
	}
}

func TestParseFile_QuotedPatternWithASpace_KeepsIt(t *testing.T) {
	all, err := ParseFile("f.yaml", []byte("functions:\n  f:\n    key-weight: {\"acme \": 2, beta : 3}\n"), false)
	want := []task.KeyWeight{{Pattern: "acme ", Weight: 2}, {Pattern: "beta", Weight: 3}}
	if got := all["f"].Weights; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
