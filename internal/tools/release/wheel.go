package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
)

// wheelTags has the platform tags of each wheel. The programs for Linux are static, so they suit glibc and musl.
// Go 1.27 needs macOS 13.
var wheelTags = map[string][]string{
	"linux/amd64":   {"manylinux_2_17_x86_64", "musllinux_1_1_x86_64"},
	"linux/arm64":   {"manylinux_2_17_aarch64", "musllinux_1_1_aarch64"},
	"darwin/amd64":  {"macosx_13_0_x86_64"},
	"darwin/arm64":  {"macosx_13_0_arm64"},
	"windows/amd64": {"win_amd64"},
	"windows/arm64": {"win_arm64"},
}

// cgoWheelTags replaces wheelTags for programs that were built with cgo. These tags promise no particular C library.
var cgoWheelTags = map[string][]string{
	"linux/amd64": {"linux_x86_64"},
	"linux/arm64": {"linux_aarch64"},
}

// writeWheel writes the wheel reparto-bin for a target. The programs are the wheel's scripts, so pip copies them
// beside the interpreter, and they run without Python.
func (p packager) writeWheel(t target) error {
	version := p.packageVersion(".dev")
	name := "reparto_bin-" + version
	platform := t.goos + "/" + t.goarch
	tags := wheelTags[platform]
	if t.cgo && t.goos == "linux" {
		tags = cgoWheelTags[platform]
	}

	a := archive{date: p.date}
	if err := t.addPrograms(&a, name+".data/scripts", packaged); err != nil {
		return err
	}
	const metadata = "Metadata-Version: 2.1\nName: reparto-bin\nVersion: %s\nSummary: %s\n"
	a.addBytes(fmt.Appendf(nil, metadata, version, packageSummary), name+".dist-info/METADATA", 0o644)
	wheel := []byte("Wheel-Version: 1.0\nGenerator: reparto\nRoot-Is-Purelib: false\n")
	for _, tag := range tags {
		wheel = fmt.Appendf(wheel, "Tag: py3-none-%s\n", tag)
	}
	a.addBytes(wheel, name+".dist-info/WHEEL", 0o644)
	addRecord(&a, name+".dist-info/RECORD")
	return p.save(name+"-py3-none-"+strings.Join(tags, ".")+".whl", a.zip)
}

// addRecord adds the list of a wheel's files with their digests. Add no file afterwards.
func addRecord(a *archive, name string) {
	var record []byte
	for _, f := range a.sorted() {
		sum := sha256.Sum256(f.data)
		digest := base64.RawURLEncoding.EncodeToString(sum[:])
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", f.name, digest, len(f.data))
	}
	a.addBytes(fmt.Appendf(record, "%s,,\n", name), name, 0o644)
}
