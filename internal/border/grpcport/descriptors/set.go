// Package descriptors keeps the protobuf descriptors of workers, for reflection.
//
//	set, err := descriptors.Parse(encoded)
//	remove, ok := registry.Add(set, functions)
//	files := registry.View(mayCall).Symbol("helloworld.Greeter")
//
// Files stay encoded, and only their names, imports and top-level symbols are read. The
// libraries are made for trusted descriptors: decoding can take a hundred times their size
// in memory, and reflection follows each path through the imports, of which a small set can
// have billions.
package descriptors

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoregistry"

	"reparto/internal/wire/method"
)

// Limits of a Set: its size, its files, and the length of a symbol that can be found.
const (
	maxBytes  = 1 << 20
	maxFiles  = 1024
	maxSymbol = 512
)

// Set is a google.protobuf.FileDescriptorSet. It is immutable.
type Set struct {
	hash    [sha256.Size]byte
	size    int
	encoded []byte
	files   map[string]*file
	symbols map[symbol]*file
}

// symbol is a top-level name. Joining its parts would copy the package for each.
type symbol struct{ pkg, name string }

type file struct {
	encoded   []byte
	path, pkg string
	imports   []string
}

// Parse reads a FileDescriptorSet of at most 1 MiB and 1,024 files, and keeps the bytes. It
// omits files with the path or package of one of the balancer's services.
func Parse(encoded []byte) (*Set, error) {
	if len(encoded) > maxBytes {
		return nil, fmt.Errorf("has %d bytes; at most %d are allowed", len(encoded), maxBytes)
	}
	s := &Set{hash: sha256.Sum256(encoded), size: len(encoded), encoded: encoded, files: map[string]*file{}, symbols: map[symbol]*file{}}
	err := eachField(encoded, func(number protowire.Number, v []byte) error {
		if number != 1 {
			return nil
		}
		return s.add(v)
	})
	return s, err
}

// add reads a FileDescriptorProto.
func (s *Set) add(encoded []byte) error {
	f := &file{encoded: encoded}
	var names []string
	err := eachField(encoded, func(number protowire.Number, v []byte) error {
		switch number {
		case 1:
			f.path = string(v)
		case 2:
			f.pkg = string(v)
		case 3:
			f.imports = append(f.imports, string(v))
		case 4, 5, 6, 7: // a message, enum, service or extension
			return eachField(v, func(number protowire.Number, v []byte) error {
				if number == 1 {
					names = append(names, string(v))
				}
				return nil
			})
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case f.path == "" || s.files[f.path] != nil:
		return fmt.Errorf("the file name %.128q is empty or repeated; include each file once", f.path)
	case len(f.pkg) > maxSymbol:
		return fmt.Errorf("the package of %.128q has %d bytes; at most %d are allowed", f.path, len(f.pkg), maxSymbol)
	case len(s.files) == maxFiles:
		return fmt.Errorf("has more than the %d files that are allowed", maxFiles)
	case f.reserved():
		return nil
	}
	s.files[f.path] = f
	for _, name := range names {
		s.symbols[symbol{f.pkg, name}] = f
	}
	return nil
}

// reserved reports whether a client could take the file for one of the balancer's own.
func (f *file) reserved() bool {
	own, err := protoregistry.GlobalFiles.FindFileByPath(f.path)
	return method.Reserved(f.pkg+".") || err == nil && method.Reserved(string(own.Package()))
}

var errMalformed = errors.New("is not an encoded google.protobuf.FileDescriptorSet")

// eachField calls f for each field of a message that is a string or a message.
func eachField(b []byte, f func(protowire.Number, []byte) error) error {
	for len(b) > 0 {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return errMalformed
		}
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(b)
			v, _ := protowire.ConsumeBytes(b[tag:])
			if err := f(number, v); err != nil {
				return err
			}
		}
		b = b[size:]
	}
	return nil
}

// defining returns the file that defines a name or a top-level symbol around it, or nil.
func (s *Set) defining(name string) *file {
	for name != "" {
		dot := strings.LastIndexByte(name, '.')
		pkg := name[:max(dot, 0)]
		if f := s.symbols[symbol{pkg, name[dot+1:]}]; f != nil {
			return f
		}
		name = pkg
	}
	return nil
}

// hasMethod reports whether the name of some method of a defined service matches.
func (s *Set) hasMethod(service string, matches func(name string) bool) (found bool) {
	const serviceField, methodField = 6, 2
	f := s.defining(service)
	ownName := service[strings.LastIndexByte(service, '.')+1:]
	eachValue(f.encoded, serviceField, func(encoded []byte) {
		if nameOf(encoded) != ownName {
			return
		}
		eachValue(encoded, methodField, func(m []byte) { found = found || matches(nameOf(m)) })
	})
	return found
}

// nameOf returns the name in the descriptor of a service or a method.
func nameOf(encoded []byte) (name string) {
	eachValue(encoded, 1, func(v []byte) { name = string(v) })
	return name
}

// eachValue is eachField for one field. It stops where b is malformed.
func eachValue(b []byte, field protowire.Number, f func([]byte)) {
	_ = eachField(b, func(number protowire.Number, v []byte) error {
		if number == field {
			f(v)
		}
		return nil
	})
}

// withImports returns a file, followed by all that it imports directly or indirectly. It
// omits the files in seen, and adds the others to it.
func (s *Set) withImports(f *file, seen map[*file]bool) (encoded [][]byte) {
	if seen[f] {
		return nil
	}
	seen[f] = true
	for queue := []*file{f}; len(queue) > 0; queue = queue[1:] {
		encoded = append(encoded, queue[0].encoded)
		for _, path := range queue[0].imports {
			if next := s.files[path]; next != nil && !seen[next] {
				seen[next] = true
				queue = append(queue, next)
			}
		}
	}
	return encoded
}
