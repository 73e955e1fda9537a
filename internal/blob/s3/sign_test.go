package s3

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"reparto/internal/blob"
)

// No test reaches Amazon's servers, so the SDK is the reference for their addresses.
func TestUpload_AnyLocation_SignsWhatTheSDKSigns(t *testing.T) {
	fake(t, time.Minute, nil) // sets the credentials
	t.Setenv("AWS_SESSION_TOKEN", "temporary")
	comparable := func(address string) string {
		u, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		q := u.Query()
		q.Set("X-Amz-Credential", strings.Replace(q.Get("X-Amz-Credential"), q.Get("X-Amz-Date")[:8], "DAY", 1))
		for _, name := range []string{"X-Amz-Date", "X-Amz-Signature", "x-id"} {
			q.Del(name)
		}
		u.RawQuery = q.Encode()
		return u.String()
	}
	for _, location := range []string{
		"s3://tasks?region=eu-central-1", "s3://with.dots/a/b?region=us-east-1", "s3://tasks/a?region=cn-north-1&path-style=1",
		"s3://tasks?region=aws-global", "s3://tasks/a?endpoint=https://s3.example.com", "s3://tasks?endpoint=http://example.com:81/s3/&path-style=1",
	} {
		s, o := at(t, location, time.Minute), blob.Object{Key: "day/task/key", Size: 7, SHA256: [32]byte{1}}
		want, err := s3.NewPresignClient(s.client).PresignPutObject(t.Context(), &s3.PutObjectInput{
			Bucket: s.bucket(), Key: s.key(o.Key), ContentLength: &o.Size, ChecksumSHA256: new(encode(o.SHA256)), Metadata: metadata(o),
		}, s3.WithPresignExpires(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Upload(t.Context(), o, "", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := comparable(got.Parts[0].URL), comparable(want.URL); got != want {
			t.Errorf("%s:\n got %s\nwant %s", location, got, want)
		}
	}
}

func TestOpen_DirectoryBucket_IsRefused(t *testing.T) {
	fake(t, time.Minute, nil) // sets the credentials
	_, err := Open(t.Context(), Location{Bucket: "tasks--usw2-az1--x-s3", Region: "us-west-2"}, time.Minute)
	if err == nil || !strings.Contains(err.Error(), "general purpose bucket") {
		t.Errorf("got %v", err)
	}
}
