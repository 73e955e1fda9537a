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

type authError[T any] struct{ Auth T }

func (authError[T]) Error() string { return "declined" }

func TestFieldsOf_Auth_IsKeptWithoutItsSecrets(t *testing.T) {
	type login struct{ User, Password string }
	for want, err := range map[string]error{
		"Auth":      authError[string]{"A-17"},
		"Auth.User": authError[login]{login{"ann", "hush"}},
	} {
		if fields, _ := fieldsOf(err); len(fields) != 1 || fields[want] == nil {
			t.Errorf("the copy has %s; want only %s", fields, want)
		}
	}
}
