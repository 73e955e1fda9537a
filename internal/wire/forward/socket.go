package forward

import (
	"errors"
	"net/http"
	"strings"
)

// IsHandshake reports whether the metadata of a request asks for a WebSocket.
func IsHandshake(metadata map[string]string) bool { return metadata[socketKey] != "" }

// isOfHandshake reports whether a header belongs to the handshake of a WebSocket. name is in lower case.
func isOfHandshake(name string) bool {
	switch name {
	case "sec-websocket-key", "sec-websocket-version", "sec-websocket-protocol", "sec-websocket-extensions",
		"sec-websocket-accept":
		return true
	}
	return false
}

// SetUpgrade sets the headers that ask for a WebSocket, or accept one. No other protocol may ever pass: after an
// upgrade to h2c, a caller could ask the server for any path.
func SetUpgrade(h http.Header) {
	h.Set("Connection", "Upgrade")
	h.Set("Upgrade", "websocket")
}

var errNoWebSocket = errors.New("the response does not switch to the protocol websocket")

// EncodeUpgrade is like Encode, for a response that accepts a WebSocket.
func (h Head) EncodeUpgrade(p Public, dropped *Dropped) ([]byte, error) {
	protocols := strings.Join(h.Header["Upgrade"], ",")
	if h.Status != http.StatusSwitchingProtocols || !strings.EqualFold(protocols, "websocket") {
		return nil, errNoWebSocket
	}
	return h.encode(p, dropped)
}

// DecodeUpgrade returns the headers that may be sent to a caller for the result of EncodeUpgrade.
func DecodeUpgrade(frame []byte, p Public) (http.Header, error) {
	h, err := decodeHead(frame, p)
	if err != nil {
		return nil, err
	}
	if h.Status != http.StatusSwitchingProtocols {
		return nil, errNoWebSocket
	}
	delete(h.Header, "Content-Length")
	SetUpgrade(h.Header)
	return h.Header, nil
}
