package console

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"mime"
	"net/http"
	"path"
)

//go:embed assets/*
var assets embed.FS

// asset is a file whose path changes with its content, so browsers may keep it for ever.
type asset struct {
	path, contentType string
	content           []byte
}

func readAssets() map[string]asset {
	all := map[string]asset{}
	for _, name := range []string{"console.css", "console.js", "icon.svg"} {
		content, err := assets.ReadFile("assets/" + name)
		if err != nil {
			panic(err) // the list differs from the directory
		}
		sum := sha256.Sum256(content)
		all[name] = asset{"/console/assets/" + hex.EncodeToString(sum[:6]) + "/" + name, mime.TypeByExtension(path.Ext(name)), content}
	}
	return all
}

func (a asset) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", a.contentType)
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	_, _ = w.Write(a.content) // fails if the browser has disconnected
}
