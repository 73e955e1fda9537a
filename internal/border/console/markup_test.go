package console

import (
	"net/url"
	"strings"

	"golang.org/x/net/html"
)

func attribute(n *html.Node, name string) (value string, found bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}

// elements returns the elements of a name below a node.
func elements(below *html.Node, name string) (all []*html.Node) {
	for n := range below.Descendants() {
		if n.Type == html.ElementNode && n.Data == name {
			all = append(all, n)
		}
	}
	return all
}

func textOf(n *html.Node) string {
	var text strings.Builder
	for each := range n.Descendants() {
		if each.Type == html.TextNode {
			text.WriteString(each.Data)
		}
	}
	return text.String()
}

func (s *site) parse(page string) *html.Node {
	s.t.Helper()
	root, err := html.Parse(strings.NewReader(page))
	if err != nil {
		s.t.Fatal(err)
	}
	return root
}

// linksOf returns the addresses of the links below a node, as site.get takes them.
func linksOf(below *html.Node) (paths []string) {
	for _, a := range elements(below, "a") {
		href, _ := attribute(a, "href")
		if path, isPage := strings.CutPrefix(href, "/console/"); isPage {
			paths = append(paths, path)
		}
	}
	return paths
}

// fieldsOfForm returns what a browser sends for the form of a page that goes to a path.
func (s *site) fieldsOfForm(page, path string) url.Values {
	s.t.Helper()
	for _, form := range elements(s.parse(page), "form") {
		if action, _ := attribute(form, "action"); action == "/console/"+path {
			return sentFields(form)
		}
	}
	s.t.Fatalf("the page has no form for %s: %s", path, page)
	return nil
}

func sentFields(form *html.Node) url.Values {
	sent := url.Values{}
	for n := range form.Descendants() {
		name, _ := attribute(n, "name")
		value, hasValue := attribute(n, "value")
		kind, _ := attribute(n, "type")
		_, checked := attribute(n, "checked")
		_, selected := attribute(n, "selected")
		switch {
		case n.Type != html.ElementNode, kind == "checkbox" && !checked:
		case n.Data == "input":
			sent.Add(name, value)
		case n.Data == "textarea":
			sent.Add(name, strings.ReplaceAll(textOf(n), "\n", "\r\n"))
		case n.Data == "option" && selected:
			name, _ = attribute(n.Parent, "name")
			if !hasValue {
				value = textOf(n)
			}
			sent.Add(name, value)
		}
	}
	return sent
}

// send posts the fields of a form.
func (s *site) send(path string, fields url.Values) (code int, at, text string) {
	s.t.Helper()
	resp, err := s.browser.PostForm(s.url+path, fields)
	return s.read(resp, err)
}
