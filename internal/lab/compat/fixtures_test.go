//go:build unix

package compat

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// The fixtures are in the product's module, whose own tests open some of them.
const (
	stored   = "../../test/compat/"
	testdata = stored + "testdata/"
)

var fixtureBy = flag.String("fixture.by", "", "write fixtures with the programs in this directory, which is named after their commit")

// fixtures returns the paths of the fixtures whose names, KIND-VERSION-COMMIT, match a pattern.
func fixtures(t *testing.T, pattern string) []string {
	t.Helper()
	return must(filepath.Glob(testdata + pattern + ".zip"))(t)
}

func TestFixture_OfEarlierVersion_OpensWhole(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, path := range fixtures(t, "*") {
		name := strings.TrimSuffix(filepath.Base(path), ".zip")
		parts := strings.Split(name, "-")
		if _, isStore := kinds[parts[0]]; !isStore {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			verify(t, parts[2], kinds[parts[0]], unpack(t, path))
		})
	}
}

// A release's fixtures are made after its commit, so git can't compare them with it.
func TestFixtures_OfReleases_KeepTheirChecksums(t *testing.T) {
	listed := string(must(os.ReadFile(stored + "released.sha256"))(t))
	found := 0
	for _, commit := range releases(t) {
		for _, path := range fixtures(t, "*-"+commit) {
			found++
			if line := fmt.Sprintf("%x  %s\n", sha256.Sum256(must(os.ReadFile(path))(t)), strings.TrimPrefix(path, stored)); !strings.Contains(listed, line) {
				t.Errorf("restore the fixture, or if it is new, add this line to released.sha256: %s", line)
			}
		}
	}
	if want := strings.Count(listed, "\n"); found != want {
		t.Errorf("released.sha256 lists %d fixtures, and there are %d", want, found)
	}
}

// Today's programs write a store, which shows the version of their format. With -fixture.by, the
// test adds fixtures instead.
func TestFixtures_EachVersionOfEachFormat_HasOne(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, k := range kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if *fixtureBy != "" {
				writeFixture(t, name, programs(*fixtureBy))
				return
			}
			dir := t.TempDir()
			newest := write(t, today(t), k, dir)
			if newest < 1 {
				t.Fatalf("the version of the format is %d", newest)
			}
			for version := 1; version <= newest; version++ {
				if len(fixtures(t, fmt.Sprintf("%s-%d-*", name, version))) == 0 {
					t.Errorf("version %d has no fixture: run .ci/fixture COMMIT %s with a commit that writes it", version, name)
				}
			}
			wantEveryField(t, loadReport(t, dir).fields())
		})
	}
}

// notInFixtures are the fields that write need not fill.
var notInFixtures = []string{
	// They depend on the caller or on the running balancer.
	"Task.content_withheld", "Schedule.content_withheld", "Schedule.problem", "Task.running_step",
	// They are no part of a stored task.
	"Failure.status", "Failure.retry_after_ms", "Task.payload_preview",
	// They need a file of schedules, or a change of the balancer's limits.
	"Schedule.from_file", "ScheduleRun.message",
	// A stored call ends with its caller, and is deleted soon after its outcome.
	"Task.submitted",
}

// wantEveryField makes sure that new fixtures grow with the contract.
func wantEveryField(t *testing.T, filled fieldSet) {
	t.Helper()
	for _, m := range []proto.Message{
		&pb.Task{}, &pb.Attempt{}, &pb.Failure{}, &pb.Callback{}, &pb.Blob{}, &pb.TaskStep{},
		&pb.Schedule{}, &pb.ScheduleRun{}, &pb.FunctionLimits{}, &pb.Rate{}, &pb.KeyWeight{},
	} {
		for i, fields := 0, m.ProtoReflect().Descriptor().Fields(); i < fields.Len(); i++ {
			name := fields.Get(i).FullName()
			if !filled[name] && !slices.Contains(notInFixtures, strings.TrimPrefix(string(name), "reparto.v1.")) {
				t.Errorf("no fixture would have %s: fill it in fill_test.go, or add it to notInFixtures", name)
			}
		}
	}
}

// A release may store more than the one before, even in the same format.
func TestFixtures_EachRelease_HasItsOwn(t *testing.T) {
	for _, commit := range releases(t) {
		for name := range kinds {
			// The first release only had the file store.
			if (name == "file" || commit != releases(t)[0]) && len(fixtures(t, name+"-*-"+commit)) == 0 {
				t.Errorf("a fixture is missing: run .ci/fixture %s %s", commit, name)
			}
		}
	}
}

// Right after an upgrade, the IDs that SDKs have made are still fresh, and a balancer treats
// their repeats differently. No fixture stays that young.
func TestStore_JustWrittenByRelease_OpensWhole(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := t.TempDir()
	write(t, released(t), kinds["file"], dir)
	verify(t, lastRelease(t), kinds["file"], dir)
}

// writeFixture is the main part of .ci/fixture.
func writeFixture(t *testing.T, name string, by programs) {
	dir := t.TempDir()
	pack(t, name, write(t, by, kinds[name], dir), by, dir)
}

// pack keeps a directory as a fixture.
func pack(t *testing.T, name string, version int, by programs, dir string) {
	var packed bytes.Buffer
	files := zip.NewWriter(&packed)
	check(t, files.AddFS(os.DirFS(dir)))
	check(t, files.Close())
	path := fmt.Sprintf("%s%s-%d-%s.zip", testdata, name, version, filepath.Base(string(by)))
	check(t, os.WriteFile(path, packed.Bytes(), 0o644))
	t.Logf("wrote %s, %d bytes", path, packed.Len())
}

// unpack returns a directory with the files of a fixture.
func unpack(t *testing.T, path string) string {
	t.Helper()
	files := must(zip.OpenReader(path))(t)
	defer files.Close()
	dir := t.TempDir()
	check(t, os.CopyFS(dir, files))
	return dir
}

func TestStore_JustWrittenToday_OpensWhole(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, k := range kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write(t, today(t), k, dir)
			verify(t, "today", k, dir)
		})
	}
}
