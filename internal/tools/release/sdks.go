package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// packSDKs writes the SDK for each package manager, pip or npm, into the directory out. Each is
// built in a copy below work, so that no leftover of an earlier build gets in.
func (r *release) packSDKs(ctx context.Context, work, out string, managers []string) error {
	if err := copyTracked(ctx, "sdk", work); err != nil {
		return err
	}
	if slices.Contains(managers, "pip") {
		if err := r.packPython(ctx, filepath.Join(work, "sdk", "python"), out); err != nil {
			return err
		}
	}
	if slices.Contains(managers, "npm") {
		if err := packTypeScript(ctx, filepath.Join(work, "sdk", "typescript"), out); err != nil {
			return err
		}
	}
	packages, err := os.ReadDir(out)
	for _, p := range packages {
		fmt.Println(p.Name())
	}
	return err
}

// packTypeScript builds the tarball of the TypeScript SDK from a copy of its source, and writes it into the directory
// out. npm gets no absolute path: on macOS that has a symbolic link, and on Windows it may have spaces.
func packTypeScript(ctx context.Context, source, out string) error {
	const built = "tarball"
	if err := os.Mkdir(filepath.Join(source, built), 0o750); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"ci", "--ignore-scripts", "--no-audit", "--no-fund"},
		{"run", "prepare"},
		{"pkg", "delete", "scripts.prepare"}, // npm 11 warns about it at each install
		{"pack", "--ignore-scripts", "--pack-destination", built},
	} {
		npm := exec.CommandContext(ctx, "npm", args...)
		npm.Dir = source
		if _, err := outputOf(npm); err != nil {
			return err
		}
	}
	return os.CopyFS(out, os.DirFS(filepath.Join(source, built)))
}

// copyTracked copies the files below dir that git tracks to the same path below to.
func copyTracked(ctx context.Context, dir, to string) error {
	names, err := output(ctx, nil, "git", "ls-files", "-z", "--", dir)
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(names, "\x00"), "\x00") {
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Join(to, filepath.Dir(name)), 0o750); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
