package httpport

import (
	_ "embed" // for the description
	"net/http"
)

// description is the OpenAPI description of the routes under /v1.
//
//go:embed openapi.yaml
var description []byte

func describe(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/yaml")
	_, err := w.Write(description)
	return err
}
