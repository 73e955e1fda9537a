package s3

import (
	"strings"
	"testing"
	"time"
)

func TestOpen_DirectoryBucket_IsRefused(t *testing.T) {
	fake(t, time.Minute, nil) // sets the credentials
	_, err := Open(t.Context(), Location{Bucket: "tasks--usw2-az1--x-s3", Region: "us-west-2"}, time.Minute)
	if err == nil || !strings.Contains(err.Error(), "general purpose bucket") {
		t.Errorf("got %v", err)
	}
}
