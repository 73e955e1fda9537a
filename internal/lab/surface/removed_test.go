package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// releaseThatTeaches returns a release with this text in a guide.
func releaseThatTeaches(text string) fstest.MapFS {
	release := fstest.MapFS{"docs/internals/sdks.md": {Data: []byte("Hidden")}}
	for _, pattern := range userDocs {
		release[strings.ReplaceAll(pattern, "*", "any")] = &fstest.MapFile{}
	}
	release["docs/guides/jobs.md"] = &fstest.MapFile{Data: []byte(text)}
	return release
}

func sourceThatLists(removals string) fstest.MapFS {
	const changelog = "# Changelog\n\n## Unreleased\n\n### Removed\n\n- Call Start.\n\n## 0.1.0\n\n- Call Begin.\n"
	return fstest.MapFS{
		removedList:               {Data: []byte("# a comment\n" + removals)},
		"CHANGELOG.md":            {Data: []byte(changelog)},
		"sdk/python/CHANGELOG.md": {Data: []byte("# Changelog\n\n## Unreleased\n\n- Call start.\n")},
	}
}

func TestJudge_ListOfRemovals_MustFitBreaksAndChangelog(t *testing.T) {
	const run, stop = "go client.Run: removed", "go client.Stop: removed"
	const pythonRun = "python gone: reparto.run"
	for name, c := range map[string]struct {
		list   string
		breaks []string
		want   string // a part of the error
	}{
		"no break":                {"", nil, ""},
		"one line for two breaks": {`go client\.(Run|Stop): removed # Call Start.`, []string{run, stop}, ""},
		"the step of an SDK":      {pythonRun + " # Call start.", []string{pythonRun}, ""},
		"a part that has not run": {"proto field 1 # Call Start.", nil, ""},
		"an untaught name":        {"", []string{"go client.Hidden: removed"}, ""},
		"an unlisted break":       {run + " # Call Start.", []string{run, stop}, "removed.txt:\n" + stop},
		"a match of a beginning":  {"go client # Call Start.", []string{run}, "removed.txt:\n" + run},
		"a line without a break":  {run + " # Call Start.", nil, "matches no break"},
		"a missing step":          {run + " # Call Go.", []string{run}, "lacks an upgrade step"},
		"a released step":         {run + " # Call Begin.", []string{run}, "lacks an upgrade step"},
		"the wrong changelog":     {pythonRun + " # Call Start.", []string{pythonRun}, "python/CHANGELOG.md lacks"},
		"a line without a step":   {run, []string{run}, "invalid line"},
		"an unknown part":         {"rust x # Call Start.", nil, "invalid line"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := judge(releaseThatTeaches("Run, then Stop."), sourceThatLists(c.list), []string{"go", "python"}, c.breaks)
			if c.want == "" && err != nil {
				t.Fatal(err)
			}
			if c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}

func TestJudge_UnlistedBreak_PassesOnlyIfTheDocsLackItsName(t *testing.T) {
	release := releaseThatTeaches("Call `Client.submit()` with `max_attempts`. Some hiddenness is fine.")
	for line, isFree := range map[string]bool{
		"go client.(*Client).Hidden: removed":                      true,
		"go client.Hidden: changed from func() to func(Client)":    true,
		"go client.(*core).Hidden, method set of *Client: removed": true,
		"python gone: reparto.Client.hidden takes max_attempts=":   true,
		"python new: reparto.Hidden.__init__ needs client":         true,
		"typescript gone: sdk/node Client.submit(2).hidden":        true,
		"go client.Hidden.MaxAttempts: removed":                    false,
		"go client.(*core).Submit, method set of *Hidden: removed": false,
		"go client.Client.Hidden: added":                           false,
		"go client.Hidden: old is comparable, new is not":          false,
		"python gone: reparto.Client.submit takes hidden=":         false,
		"python gone: reparto.Client.submit: hidden defaults to 1": false,
		"python new: reparto.Client.__init__ needs hidden":         false,
		"typescript gone: sdk Hidden.maxAttempts may be number":    false,
		"typescript gone: new sdk Client value(0) may be Hidden":   false,
		"typescript gone: sdk Client.@asyncDispose":                false,
		"programs gone: client hidden is a command":                false,
		"proto Previously present field hidden was deleted":        false,
	} {
		notes, err := judge(release, sourceThatLists(""), nil, []string{line})
		isNoted := slices.Equal(notes, []string{"not in the release's manual: " + line})
		if (err == nil) != isFree || isNoted != isFree {
			t.Errorf("%s: the notes are %q, and the error is %v", line, notes, err)
		}
	}
}

func TestJudge_ReleaseLacksAFolderOfDocs_Fails(t *testing.T) {
	release := releaseThatTeaches("")
	delete(release, strings.Replace("docs/reference/*.md", "*", "any", 1))
	if _, err := judge(release, sourceThatLists(""), nil, nil); err == nil {
		t.Error("the names of the reference are unprotected")
	}
}
