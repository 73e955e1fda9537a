package parse

import (
	"testing"

	"reparto/internal/test/testkit/forms"
)

func TestList_AnySeparator_GivesTheNamesOrRefusesAGap(t *testing.T) {
	forms.Check(t, List, map[string]string{
		"a": "[a]", " a, b ,c,": "[a b c]", "a b\tc": "[a b c]", "a\r\nb\r\n\r\n": "[a b]", "a,\nb": "[a b]",
		"": "!at least one", " \n": "!at least one", "a,,b": "!empty", "a\n\nb": "!empty", ",a": "!empty",
	})
}
