package remedy

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// balancerFlag matches the flags of reparto-balancer, except those of features that an embedded balancer lacks, such as
// quotas.
var balancerFlag = regexp.MustCompile(
	`--(max-|memory|blobs|lease|link|migrate|pg-|cluster|store|claim-|heartbeat|send-|drain-|node|failed-retention)`)

func TestFit_EachMessageThatNamesAFlag_HasAFormForApplications(t *testing.T) {
	root, found := os.DirFS("../../.."), 0
	check := func(path string, _ fs.DirEntry, err error) error {
		if path == "internal/engine/link/rabbit" { // an embedded balancer does not include this package
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(root, path)
		for _, text := range literals(source) {
			found += len(balancerFlag.FindAllString(text, 1))
			text = strings.ReplaceAll(text, "reparto-worker --", "")   // that program also serves embedded balancers
			isLimit := text == "--max-running" || text == "--max-wait" // so does "reparto functions limits"
			if !isLimit && balancerFlag.MatchString(rewrite(text)) {
				t.Errorf("%s: add the advice in %s to forApplication, and see that it passes Fit", path, text)
			}
		}
		return err
	}
	for _, dir := range strings.Fields("client worker internal/core internal/engine internal/api internal/store") {
		if err := fs.WalkDir(root, dir, check); err != nil {
			t.Fatal(err)
		}
	}
	if found == 0 {
		t.Error("the search has found no message")
	}
}

func TestFit_NamesThatLookLikeFlags_StayAsTheyAre(t *testing.T) {
	const names = `task dump--memory has no step "use \" --memory": `
	if got := rewrite(names + "raise --memory"); got != names+"raise Options.Memory" {
		t.Errorf("got %s", got)
	}
}

func literals(source []byte) (all []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		if kind == token.STRING {
			value, _ := strconv.Unquote(text) // can't fail, since the scanner has accepted the literal
			all = append(all, value)
		}
	}
	return all
}
