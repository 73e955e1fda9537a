// Package blobtest checks what every blob.Store promises. It makes the requests that a store
// signs in the way that clients and workers do.
package blobtest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"reparto/internal/blob"
)

const ttl = time.Minute

// T has the methods of *testing.T that this package needs.
type T interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Context() context.Context
}

// Case is a part of the suite.
type Case struct {
	Name string
	Run  func(t T, s blob.Store)
}

// Cases is the suite. Each case needs an empty store, and leaves it so.
var Cases = []Case{
	{"Object_Uploaded_IsThereUntilDeleted", life},
	{"Upload_OtherBytesThanAnnounced_AreRefused", refused},
	{"Upload_InParts_ContinuesWhereItStopped", parts},
	{"Put_UnknownSize_IsThereOrLeavesNothing", func(t T, s blob.Store) { put(t, s, 13<<20, 6<<20, 10, 0) }},
	{"Put_InParts_IsThereOrLeavesNothing", func(t T, s blob.Store) { put(t, s, blob.PartSize, blob.PartSize+3) }},
	{"List_AfterAKey_YieldsTheRestInOrder", func(t T, s blob.Store) { list(t, s, "") }},
	{"Request_ExpiredOrChanged_IsRefused", expired},
	{"Key_OutsideOfTheStore_IsRefused", keys},
	{"Check_HealthyStore_FindsNoFault", healthy},
}

// ListAfterMissing checks List after keys that do not exist, which gofakes3 gets wrong.
var ListAfterMissing = Case{"List_AfterAMissingKey_YieldsTheRest", func(t T, s blob.Store) { list(t, s, "day/a/0", "e") }}

// healthy accepts faults of lifecycle rules, which not all servers have.
func healthy(t T, s blob.Store) {
	if err := s.Probe(t.Context(), 1<<20); err != nil {
		t.Errorf("probe: %v", err)
	}
	for _, p := range s.Check(t.Context(), 24*time.Hour) {
		if !strings.Contains(p.Said, "lifecycle") {
			t.Errorf("%s: %s", p.Said, p.Do)
		}
	}
}

func life(t T, s blob.Store) {
	for _, content := range []string{"", "0123456789"} {
		key := blob.NewKey(time.Now(), "a:task")
		o := describe(t, key, strings.NewReader(content))
		if err := s.Complete(t.Context(), o, ""); !errors.Is(err, blob.ErrNotFound) {
			t.Errorf("complete before the upload: %v", err)
		}
		for range 2 { // the answer to the first may have been lost
			Store(t.Context(), t, s, key, content)
			if err := s.Complete(t.Context(), o, ""); err != nil {
				t.Fatalf("complete: %v", err)
			}
		}
		if err := s.Complete(t.Context(), describe(t, key, strings.NewReader("another")), ""); !errors.Is(err, blob.ErrDamaged) {
			t.Errorf("complete with another content: %v", err)
		}
		i, err := s.Stat(t.Context(), key)
		if err != nil || i.Key != key || i.Size != o.Size || i.SHA256 != o.SHA256 || time.Since(i.Created).Abs() > time.Hour {
			t.Errorf("stat: %+v, %v", i, err)
		}
		get, err := s.Download(t.Context(), key, ttl)
		if err != nil {
			t.Fatalf("%v", err)
		}
		if code, got := Get(t.Context(), t, get, ""); code != http.StatusOK || got != content {
			t.Errorf("download: %d %q", code, got)
		}
		if code, got := Get(t.Context(), t, get, "bytes=3-5"); content != "" && (code != http.StatusPartialContent || got != "345") {
			t.Errorf("range: %d %q", code, got)
		}
		if got, err := read(t, s, o); err != nil || got != content {
			t.Errorf("read: %q, %v", got, err)
		}
		other := o
		other.SHA256[0]++
		if _, err := read(t, s, other); !errors.Is(err, blob.ErrDamaged) {
			t.Errorf("read with another digest: %v", err)
		}

		for range 2 {
			if err := s.Delete(t.Context(), key); err != nil {
				t.Errorf("delete: %v", err)
			}
		}
		if code, _ := Get(t.Context(), t, get, ""); code != http.StatusNotFound {
			t.Errorf("download after the end: %d", code)
		}
		if _, err := s.Stat(t.Context(), key); !errors.Is(err, blob.ErrNotFound) {
			t.Errorf("stat after the end: %v", err)
		}
		if _, err := read(t, s, o); !errors.Is(err, blob.ErrNotFound) {
			t.Errorf("read after the end: %v", err)
		}
	}
}

func read(t T, s blob.Store, o blob.Object) (string, error) {
	r, err := s.Read(t.Context(), o)
	if err != nil {
		return "", err
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	return string(content), err
}

func refused(t T, s blob.Store) {
	o := describe(t, blob.NewKey(time.Now(), ""), strings.NewReader("0123456789"))
	up, err := s.Upload(t.Context(), o, "", ttl)
	if err != nil {
		t.Fatalf("%v", err)
	}
	for _, c := range []struct {
		name, body string
		length     int64
	}{
		{"flipped", "0123456780", 10},
		{"longer", "0123456789+", 11},
		{"shorter", "012345678", 9},
		{"empty", "", 0},
		{"half and gone", "01234", 10},
		{"of unknown length", "0123456789+", -1},
	} {
		if code := Put(t.Context(), t, up.Parts[0], strings.NewReader(c.body), c.length); code/100 == 2 {
			t.Errorf("%s: accepted with status %d", c.name, code)
		}
		if err := s.Complete(t.Context(), o, up.ID); !errors.Is(err, blob.ErrNotFound) {
			t.Errorf("complete after a body that was %s: %v", c.name, err)
		}
	}
	if code := Put(t.Context(), t, up.Parts[0], strings.NewReader("0123456789"), 10); code != http.StatusOK {
		t.Errorf("the right body after the wrong ones: status %d", code)
	}
	if err := s.Delete(t.Context(), o.Key); err != nil {
		t.Errorf("%v", err)
	}
}

func list(t T, s blob.Store, more ...string) {
	want := []string{"day/a-b/1", "day/a.b", "day/a/1", "day/a/2", "day/a0", "day0"}
	for _, key := range want {
		Store(t.Context(), t, s, key, key)
	}
	for _, after := range append(more, want...) {
		var got []string
		for i, err := range s.List(t.Context(), after) {
			if err != nil {
				t.Fatalf("%v", err)
			}
			if i.Size != int64(len(i.Key)) || time.Since(i.Created).Abs() > time.Hour {
				t.Errorf("wrong entry: %+v", i)
			}
			got = append(got, i.Key)
		}
		rest := slices.DeleteFunc(slices.Clone(want), func(key string) bool { return key <= after })
		if !slices.Equal(got, rest) {
			t.Errorf("after %q: %q, want %q", after, got, rest)
		}
	}
	if err := s.Delete(t.Context(), want...); err != nil {
		t.Errorf("%v", err)
	}
	for i, err := range s.List(t.Context(), "") {
		t.Errorf("left after Delete: %+v, %v", i, err)
	}
}

func expired(t T, s blob.Store) {
	o := Store(t.Context(), t, s, blob.NewKey(time.Now(), ""), "secret")
	get, err := s.Download(t.Context(), o.Key, time.Second)
	if err != nil {
		t.Fatalf("%v", err)
	}
	stolen := get
	stolen.URL = strings.Replace(stolen.URL, o.Key[len(o.Key)-8:], "another0", 1)
	if code, _ := Get(t.Context(), t, stolen, ""); code != http.StatusForbidden {
		t.Errorf("request for another key: status %d", code)
	}
	for code := 0; code != http.StatusForbidden; time.Sleep(20 * time.Millisecond) {
		code, _ = Get(t.Context(), t, get, "")
		now := time.Now()
		if code == http.StatusForbidden && now.Before(get.Expires) || code != http.StatusForbidden && now.After(get.Expires.Add(2*time.Second)) {
			t.Fatalf("status %d at %v, though it expires at %v", code, now, get.Expires)
		}
	}
	if err := s.Delete(t.Context(), o.Key); err != nil {
		t.Errorf("%v", err)
	}
}

func keys(t T, s blob.Store) {
	for _, key := range []string{"", "/", "/etc/passwd", "../key", "a/../../key", "a//b", "a/", ".", `a\b`, "a b", "a%2fb", "ä", "+about"} {
		o := describe(t, key, strings.NewReader(""))
		_, upload := s.Upload(t.Context(), o, "", ttl)
		_, download := s.Download(t.Context(), key, ttl)
		_, stat := s.Stat(t.Context(), key)
		_, read := s.Read(t.Context(), o)
		for call, err := range map[string]error{
			"Upload": upload, "Download": download, "Stat": stat, "Read": read,
			"Complete": s.Complete(t.Context(), o, ""), "Delete": s.Delete(t.Context(), key), "Abort": s.Abort(t.Context(), key, "x."),
		} {
			if err == nil || errors.Is(err, blob.ErrNotFound) {
				t.Errorf("%s accepts the key %q: %v", call, key, err)
			}
		}
	}
}
