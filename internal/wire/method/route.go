package method

import (
	"encoding/json"
	"fmt"
	"strings"
)

// Route returns the function for those methods of a service that have no function of their own. Its calls are relayed;
// see RELAYED CALLS in worker.proto.
func Route(service string) string { return "/" + service + "/" }

// RouteOf returns the route of the service that a method belongs to. For any other name, no worker offers the result.
func RouteOf(name string) string {
	service, _ := Service(name)
	return Route(service)
}

// ServiceOfRoute reverses Route. ok is false for other functions, and if the service is Reserved.
func ServiceOfRoute(function string) (service string, ok bool) {
	rest, hasSuffix := strings.CutSuffix(function, "/")
	service, hasPrefix := strings.CutPrefix(rest, "/")
	if !hasSuffix || !hasPrefix || service == "" || strings.Contains(service, "/") || Reserved(service) {
		return "", false
	}
	return service, true
}

// ServiceOf returns the service of a function that is a method or a route.
func ServiceOf(function string) (service string, ok bool) {
	if service, ok := Service(function); ok {
		return service, true
	}
	return ServiceOfRoute(function)
}

// IsRoute reports whether a function is the route of a service.
func IsRoute(function string) bool {
	_, ok := ServiceOfRoute(function)
	return ok
}

// EncodeHead returns the worker's head of a relayed call, which has the response's headers.
func EncodeHead(header map[string][]string) []byte {
	head, _ := json.Marshal(Encode(map[string]string{}, Header, header)) // strings always have a JSON
	return head
}

// DecodeHead reverses EncodeHead. The head may come from any peer.
func DecodeHead(head []byte) (header map[string][]string, err error) {
	var encoded map[string]string
	if err := json.Unmarshal(head, &encoded); err != nil {
		return nil, fmt.Errorf("the head is no JSON object of strings: %w", err)
	}
	return Decode(encoded, Header), nil
}
