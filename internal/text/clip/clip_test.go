package clip

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestHeadAndTail_EachLimit_KeepTheMostWholeCharacters(t *testing.T) {
	const s = "aä日😀😀日äa"
	for limit := range len(s) + 2 {
		var head, tail string
		for at := range s + " " { // each boundary of a character
			if at <= limit {
				head = s[:at]
			}
			if len(s)-at <= limit && tail == "" {
				tail = s[at:]
			}
		}
		if Head(s, limit) != head || Tail(s, limit) != tail {
			t.Errorf("%d bytes: got %q and %q, want %q and %q", limit, Head(s, limit), Tail(s, limit), head, tail)
		}
	}
}

func TestValid_InvalidBytes_AreReplacedWithinTheLimit(t *testing.T) {
	for _, s := range []string{"a\xffb\xffc\xff", strings.Repeat("\x80", 9), "日\xe6\x97"} {
		for limit := range 2 * len(s) {
			if got := Valid(s, limit); len(got) > limit || !utf8.ValidString(got) {
				t.Errorf("Valid(%q, %d) = %q", s, limit, got)
			}
		}
	}
	if got := Valid("a\xffb", 5); got != "a\uFFFDb" {
		t.Errorf("got %q", got)
	}
}

func TestEnds_LongText_CountsWhatIsLeftOut(t *testing.T) {
	for s, want := range map[string]string{"12345678": "12345678", "123456789": "123…(3 bytes)…789", "äääää": "ä…(6 bytes)…ä"} {
		if got := Ends(s, 8, 3); got != want {
			t.Errorf("Ends(%q) = %q, want %q", s, got, want)
		}
	}
}
