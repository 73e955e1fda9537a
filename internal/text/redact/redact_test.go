package redact

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestURL_Secrets_AreReplaced(t *testing.T) {
	for location, want := range map[string]string{
		"":                             "",
		"postgres:///reparto":          "postgres:///reparto",
		"postgres://u@a:1,[::1]:2/d":   "postgres://u@a:1,[::1]:2/d",
		"postgres://h:1/d?user=a@b":    "postgres://h:1/d?user=a@b",
		"postgres://h/d?sslkey=k.pem":  "postgres://h/d?sslkey=k.pem",
		"AMQPS://u:p@h/%2F":            "AMQPS://u:xxxxx@h/%2F",
		"postgres://u:p#?q@h/d?user=@": "postgres://u:xxxxx@h/d?user=@",
		"postgres://u:1/p@q@h/d":       "postgres://u:xxxxx@h/d",
		"jdbc:postgresql://u:p@h":      "jdbc:postgresql://u:xxxxx@h",
		"s3://b?endpoint=http://k:s@h": "s3://b?endpoint=http://k:xxxxx@h",
		"postgres:u:p@h":               "postgres:xxxxx@h",
		"host=h password = 'p q' a=b":  "host=h password =xxxxx",

		"postgres://h/d?sslpassword=p&q&sslmode=require&PassWord=r": "postgres://h/d?sslpassword=xxxxx&sslmode=require&PassWord=xxxxx",
		"postgres://h/d?pass%77ord=p&oauth_client_secret=q&a=b":     "postgres://h/d?pass%77ord=xxxxx&oauth_client_secret=xxxxx&a=b",
		"postgres://h:x/d?password=p@q":                             "postgres://h:xxxxx",
		"postgres://h?password=p@q":                                 "postgres://h?password=xxxxx",
	} {
		if got := URL(location); got != want {
			t.Errorf("%s: got %s, want %s", location, got, want)
		}
	}
}

func TestURL_PasswordWithRawPunctuation_LeavesNoPart(t *testing.T) {
	const punctuation = "@/:?#%&,[] \n'"
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		password := "Z"
		for range 3 {
			password += string(punctuation[random.IntN(len(punctuation))]) + "Z"
		}
		for _, location := range []string{"postgres://u:" + password + "@h:1/d?sslmode=require", "postgres://h:1/d?sslpassword=" + password} {
			if got := URL(location); strings.Contains(got, "Z") {
				t.Fatalf("%q became %q", location, got)
			}
		}
	}
}
