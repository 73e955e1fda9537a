package s3

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestStore_Versitygw_Suite(t *testing.T) {
	testkit.Long(t)
	location := servers.SharedS3(t).Bucket(t)
	t.Setenv("AWS_ACCESS_KEY_ID", servers.S3AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", servers.S3Secret)
	s := at(t, location, time.Minute)
	for _, c := range append(blobtest.Cases, blobtest.ListAfterMissing) {
		t.Run(c.Name, func(t *testing.T) { c.Run(t, s) })
	}
	found := s.Check(t.Context(), time.Hour)
	if len(found) != 1 || found[0].Said != "the store has no lifecycle rules" {
		t.Errorf("%+v", found)
	}
}

var leftUploads = flag.Int("uploads", 30, "how many uploads are begun and left, at least 10")

// The balancer aborts uploads while it lists them, in several pages.
func TestUnfinished_ManyUploadsLeft_AllAreAborted(t *testing.T) {
	location := servers.SharedS3(t).Bucket(t)
	t.Setenv("AWS_ACCESS_KEY_ID", servers.S3AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", servers.S3Secret)
	s := at(t, location, time.Minute)
	s.uploadsPerPage = new(int32(min(*leftUploads/10, 1000)))
	for i := range *leftUploads {
		o := blob.Object{Key: fmt.Sprint("day/left/", i), Size: blob.PartSize + 1, Parts: make([][32]byte, 2)}
		if _, err := s.Upload(t.Context(), o, "", time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []int{*leftUploads, 0} {
		found := 0
		for u, err := range s.Unfinished(t.Context()) {
			if err == nil {
				err = s.Abort(t.Context(), u.Key, u.ID)
			}
			if err != nil {
				t.Fatalf("after %d uploads: %v", found, err)
			}
			found++
		}
		if found != want {
			t.Errorf("found %d uploads, want %d", found, want)
		}
	}
}
