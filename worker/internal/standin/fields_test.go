package standin

import (
	"maps"
	"net/http"
	"slices"
	"testing"
)

type pageToken string

type quotaError struct {
	NextPageToken, HeaderRow, Secretary string
	Next                                pageToken
	Password, APIKey, RequestBody       string
	Sent                                http.Header
	Session                             *http.Cookie
}

func (quotaError) Error() string { return "over quota" }

func TestFieldsOf_NamesThatResembleSecrets_AreKept(t *testing.T) {
	fields, partial := fieldsOf(quotaError{
		NextPageToken: "7", HeaderRow: "price", Secretary: "yes", Next: "8",
		Password: "hush", APIKey: "hush", RequestBody: "hush",
		Sent: http.Header{"A": {"hush"}}, Session: &http.Cookie{Value: "hush"},
	})
	got, want := slices.Sorted(maps.Keys(fields)), []string{"HeaderRow", "Next", "NextPageToken", "Secretary"}
	if !slices.Equal(got, want) || !partial {
		t.Errorf("the copy has %v, and partial is %t; want %v and true", got, partial, want)
	}
}
