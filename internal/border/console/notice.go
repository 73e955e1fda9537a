package console

import (
	"encoding/base64"
	"net/http"
	"strings"
)

// notice says what a form has done. The page after the form shows it, once. It is in the past tense, so it stays true
// while that page follows later changes.
type notice struct {
	Text string
	// Warns means that the form has done less than its user asked for.
	Warns bool
}

const (
	// noticeCookie takes a notice to the next page, which another balancer may serve.
	noticeCookie = "reparto-notice"
	// noticeSeconds is how long a browser keeps a notice whose page it has not loaded.
	noticeSeconds = 60
	// maxNotice is the number of characters that fit into a cookie, even if each takes four bytes.
	maxNotice = 700
	// warningMark begins the value of a notice that warns. It is no digit of base64.
	warningMark = "!"
)

// redirectWith is like redirect, and lets the next page show a notice.
func redirectWith(w http.ResponseWriter, r *http.Request, to string, n notice) {
	value := base64.RawURLEncoding.EncodeToString([]byte(short(n.Text, maxNotice)))
	if n.Warns {
		value = warningMark + value
	}
	setNoticeCookie(w, r, value, noticeSeconds)
	redirect(w, r, to)
}

// takeNotice returns the notice that a browser has for its next page, and makes the browser forget it.
func takeNotice(w http.ResponseWriter, r *http.Request) notice {
	sent, err := r.Cookie(cookieName(r, noticeCookie))
	if err != nil || !isActivity(r) {
		return notice{}
	}
	setNoticeCookie(w, r, "", -1)
	value, warns := strings.CutPrefix(sent.Value, warningMark)
	text, err := base64.RawURLEncoding.DecodeString(value)
	if err != nil {
		return notice{}
	}
	return notice{Text: short(string(text), maxNotice), Warns: warns}
}

func setNoticeCookie(w http.ResponseWriter, r *http.Request, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r, noticeCookie), Value: value, Path: mountOf(r).at(root), MaxAge: seconds,
		HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}
