package schedulefile

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

const example = `schedules:
  a: &both
    cron: [30 2 * * *, "@daily"]
    every: 1d
    end_time: 1970-01-01T01:00:05+01:00
    overlap: queue-one
    catch-up: ALL
    paused: true
    runs_left: 0
    task: {function: f, payload: !!binary /wA=, priority: 2, metadata: {n: 007}, backoff: {jitter: 0.5}}
  b: *both
`

func TestParse_EachKindOfValue_IsConverted(t *testing.T) {
	want := &pb.Schedule{}
	if err := prototext.Unmarshal([]byte(`schedule_id: "b" cron: ["30 2 * * *", "@daily"] every {seconds: 86400} end_time {seconds: 5}
		overlap: OVERLAP_QUEUE_ONE catch_up: CATCH_UP_ALL paused: true runs_left: 0
		task {function: "f" payload: "\xff\x00" priority: 2 metadata {key: "n" value: "007"} backoff {jitter: 0.5}}`), want); err != nil {
		t.Fatal(err)
	}
	if all, err := Parse("s.yaml", []byte(example)); err != nil || len(all) != 2 || !proto.Equal(all[1], want) {
		t.Error(all, err)
	}
}

func TestParse_Invalid_SaysWhereAndWhy(t *testing.T) {
	for text, want := range map[string]string{
		"# nothing":                                      "empty",
		"schedules:":                                     "{} for none",
		"schedules:\n a:\n  cron: */5 * * * *":           "in quotes",
		"schedules:\n a:\n  cron: @daily":                "in quotes",
		"schedules: {a: {catch_up: all, catch-up: all}}": "is there twice",
		"a: {}":                                     "known are schedules",
		"{}\n---\n{}":                               "one YAML document",
		"schedules:\n a: {}\n a: {}":                "s.yaml:3: schedules.a is there twice",
		"schedules: {a: {zone: UTC}}":               "time_zone",
		"schedules: {a: {version: 1}}":              "unknown field",
		"schedules: {a: {every: 5}}":                "a duration",
		"schedules: {a: {overlap: no}}":             "skip, queue-one",
		"schedules: {a: {task: {payload: {x: 1}}}}": "in quotes",
	} {
		if _, err := Parse("s.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(example))
	f.Add([]byte("schedules: &a {task: *a, cron: *a}"))
	f.Fuzz(func(_ *testing.T, text []byte) { _, _ = Parse("s.yaml", text) }) // must neither panic nor hang
}

func TestParse_FromStart_SetsTheOffset(t *testing.T) {
	all, err := Parse("s.yaml", []byte("schedules: {a: {from-start: true, every: 1h, start_time: 2100-01-04T09:30:00Z}}"))
	if err != nil || all[0].GetOffset().GetSeconds() != 1800 {
		t.Error(all, err)
	}
	for entry, want := range map[string]string{
		"from_start: true, every: 1h":                                     "needs a start time",
		"from_start: true, cron: '@daily', start_time: 2100-01-04":        "needs every",
		"from_start: true, every: 1h, offset: 1m, start_time: 2100-01-04": "give one of them",
		"from_start: soon":         "true or false",
		"task: {from_start: true}": "unknown field",
	} {
		if _, err := Parse("s.yaml", []byte("schedules: {a: {"+entry+"}}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", entry, err, want)
		}
	}
}
