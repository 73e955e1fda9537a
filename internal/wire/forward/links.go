package forward

import (
	"regexp"
	"slices"
	"strings"
)

// The relations of a link that continue a list, and those that make a browser or a proxy load its address.
var (
	pageRelations = []string{"next", "prev", "previous"}
	loadRelations = []string{
		"preload", "modulepreload", "prefetch", "prerender", "preconnect", "dns-prefetch", "stylesheet", "icon",
		"manifest", "serviceworker", "compression-dictionary",
	}
)

func (h Head) checkLinks(p Public, dropped *Dropped) error {
	values := h.Header["Link"]
	delete(h.Header, "Link")
	for _, value := range values {
		var kept []string
		for _, one := range link.FindAllStringSubmatch(value, -1) {
			address, parameters := one[1], onlyPaging(one[2])
			switch {
			case p.allows(address) && !mentions(parameters, loadRelations):
				kept = append(kept, "<"+address+">"+parameters)
			case mentions(parameters, pageRelations):
				return &AddressError{Role: "continues its list at", Address: address, IsBelow: p.isBelow(address)}
			default:
				dropped.note("Link")
			}
		}
		if len(kept) > 0 {
			h.Header.Add("Link", strings.Join(kept, ", "))
		}
	}
	return nil
}

// relationList matches the parameter rel with a plain list of relations.
var relationList = regexp.MustCompile(`(?i)(; *rel *= *")([^"\\=;]*)"`)

// onlyPaging returns the parameters of a link that continues a list without its loadRelations. It leaves those of any
// other link as they are.
func onlyPaging(parameters string) string {
	return relationList.ReplaceAllStringFunc(parameters, func(rel string) string {
		parts := relationList.FindStringSubmatch(rel)
		if !mentions(parts[2], pageRelations) {
			return rel
		}
		loads := func(relation string) bool { return slices.Contains(loadRelations, strings.ToLower(relation)) }
		return parts[1] + strings.Join(slices.DeleteFunc(strings.Fields(parts[2]), loads), " ") + `"`
	})
}

// plainParameter matches a parameter in whose value no parser can find another parameter.
var plainParameter = regexp.MustCompile(`; *([\w*-]+)=(?:"[^"\\=]*"|[^"\\=;, \t]+)`)

// mentions reports whether the parameters of a link have one of these words, other than in a plainParameter that is
// surely no relation. It does not look for one rel, since parsers differ in which of several they take.
func mentions(parameters string, words []string) bool {
	doubtful := plainParameter.ReplaceAllStringFunc(parameters, func(parameter string) string {
		name, _, _ := strings.Cut(parameter, "=")
		if strings.Contains(strings.ToLower(name), "rel") {
			return parameter
		}
		return ";"
	})
	plain := strings.ToLower(strings.ReplaceAll(doubtful, `\`, ""))
	found := strings.FieldsFunc(plain, func(c rune) bool { return c != '-' && (c < 'a' || c > 'z') })
	return slices.ContainsFunc(found, func(word string) bool { return slices.Contains(words, word) })
}
