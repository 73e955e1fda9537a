package main

import (
	_ "embed" // for the script
	"encoding/json"
	"strings"
)

//go:embed platform.sh
var platformScript string

// nodeNames has the values of Node's process.platform and process.arch for Go's systems and architectures.
var nodeNames = map[string]string{
	"linux": "linux", "darwin": "darwin", "windows": "win32",
	"amd64": "x64", "arm64": "arm64",
}

// nodePlatform returns a name such as linux-x64. In each npm package, the target's programs are in a directory of
// this name, where platform.sh and the SDK's startBalancer look for them.
func (t target) nodePlatform() string {
	return nodeNames[t.goos] + "-" + nodeNames[t.goarch]
}

// manifest is a package.json.
type manifest struct {
	Name        string            `json:"name"`
	Version     string            `json:"version"`
	Description string            `json:"description"`
	OS          []string          `json:"os,omitempty"`
	CPU         []string          `json:"cpu,omitempty"`
	Bin         map[string]string `json:"bin"`
	// PreferUnplugged makes Yarn unpack the package, since a program can't run from a ZIP file.
	PreferUnplugged bool `json:"preferUnplugged"`
}

func (p packager) newManifest(platform string) manifest {
	return manifest{
		Name:            "@reparto/bin-" + platform,
		Version:         p.packageVersion("-dev."),
		Description:     packageSummary,
		Bin:             map[string]string{},
		PreferUnplugged: true,
	}
}

// writeNPM writes the npm package for one target. Its commands are programs, and need no shell.
func (p packager) writeNPM(t target) error {
	a := archive{top: "package", date: p.date}
	if err := t.addPrograms(&a, t.nodePlatform(), packaged); err != nil {
		return err
	}
	m := p.newManifest(t.nodePlatform())
	m.OS = []string{nodeNames[t.goos]}
	m.CPU = []string{nodeNames[t.goarch]}
	for _, command := range packaged {
		m.Bin[installedName(command)] = t.nodePlatform() + "/" + t.fileName(command)
	}
	return p.saveNPM(&a, m)
}

// writeNPMForAll writes @reparto/bin-all, for projects whose lock file serves several platforms.
func (p packager) writeNPMForAll(targets []target) error {
	a := archive{top: "package", date: p.date}
	for _, t := range targets {
		if err := t.addPrograms(&a, t.nodePlatform(), packaged); err != nil {
			return err
		}
	}
	m := p.newManifest("all")
	for _, command := range packaged {
		program := installedName(command)
		a.addBytes([]byte(platformScript), "bin/"+program, 0o755) // for scripts that name this path
		// Yarn 4 gives a script to Node, unless its name ends with .bin or .exe.
		m.Bin[program] = "bin/" + program + ".bin"
		a.addBytes([]byte(platformScript), m.Bin[program], 0o755)
	}
	return p.saveNPM(&a, m)
}

// saveNPM adds the manifest, and writes the package under the name that npm pack would give it.
func (p packager) saveNPM(a *archive, m manifest) error {
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	a.addBytes(append(text, '\n'), "package.json", 0o644)
	name := strings.NewReplacer("@", "", "/", "-").Replace(m.Name)
	return p.save(name+"-"+m.Version+".tgz", a.tar)
}
