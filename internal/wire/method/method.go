// Package method maps a unary gRPC call to a task: the name of the method to a function, and
// gRPC metadata to the metadata of tasks and results. worker.proto specifies the mapping,
// under SERVICES.
package method

import (
	"slices"
	"strings"
)

// Service returns the service of a function named /package.Service/Method. ok is false for
// other names, and if the service is Reserved.
func Service(function string) (service string, ok bool) {
	rest, ok := strings.CutPrefix(function, "/")
	if !ok {
		return "", false
	}
	service, name, _ := strings.Cut(rest, "/")
	if service == "" || name == "" || strings.Contains(name, "/") || Reserved(service) {
		return "", false
	}
	return service, true
}

// HasUnary reports whether some of the functions is a unary method.
func HasUnary(functions []string) bool {
	return slices.ContainsFunc(functions, func(f string) bool {
		_, ok := Service(f)
		return ok
	})
}

// Reserved reports whether a service, or another full name of protobuf, belongs to the
// balancer.
func Reserved(name string) bool {
	return hasPrefix(name, "reparto.", "grpc.health.", "grpc.reflection.", "grpc.channelz.")
}

func hasPrefix(s string, prefixes ...string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(s, p) {
			return true
		}
	}
	return false
}
