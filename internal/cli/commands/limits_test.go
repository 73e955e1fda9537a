package commands

import (
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestFunctionsLimits_EachCommand_ShowsTheirEffect(t *testing.T) {
	b := startBalancer(t, nil)
	for _, c := range []struct {
		args   string
		code   int
		output string
	}{
		{"functions limits sum", cli.OK, `sum has no limits\n`},
		{"functions limits sum --key-max-running 3 --key-rate 50/s", cli.OK, `key-max-running +3\nkey-rate +50/s\nkey-burst +6\n`},
		{"functions limits sum --key-rate 1/h --key-weight a*=2 --key-weight b=3", cli.OK, `key-max-running +3\nkey-rate +1/h\nkey-burst +1\nkey-weight +a\*=2\nkey-weight +b=3\n`},
		{"submit --key acme sum 1,2", cli.OK, `3\n`},
		{"enqueue --key acme --id second sum 3,4", cli.OK, `second\n`},
		{"run --key other sum 5", cli.OK, `5\n`},
		{"get second", cli.OK, `.*\nkey +acme\n.*`},
		{"explain second", cli.OK, `second QUEUED: It waits for a limit: the next token for tasks of key "acme" comes in .*`},
		{"functions", cli.OK, `.*\nsum +limited +1 .*`},
		{"functions --output json", cli.OK, `.*"key_rate":\{"count":1,"per":"3600s"\}.*"keys":2,"limited":1.*`},
		{"functions keys sum --top 1", cli.OK, `KEY[^\n]*\nacme +- +limited +1 +0 +2 .*1 busiest of 2 keys.*`},
		{"functions keys sum --key-prefix o", cli.OK, `KEY[^\n]*\nother [^\n]*\n`},
		{"functions limits sum --on-limit refuse --key-max-running 0 --key-weight=", cli.OK, `key-rate +1/h\nkey-burst +1\non-limit +refuse\n`},
		{"submit --key acme sum 1,2", cli.Failed, `.*key "acme" of function sum is at its rate of 1/h.*`},
		{"functions limits sum --rate 50", cli.Usage, `.*such as 50/s.*`},
		{"functions limits sum --burst 5", cli.Usage, `.*give the rate too.*`},
		{"functions keys sum --top 1001", cli.Usage, `.*give 1 to 1000.*`},
		{"functions limits f --key-max-running 3 --key-max-running a*=9 --key-rate b=1/s", cli.OK, `key-max-running +3\nkey-max-running +a\*=9\nkey-rate +b=1/s\nkey-burst +b=1\n`},
		{"functions limits f --key-max-running 0 --key-burst b=4", cli.OK, `key-max-running +a\*=9\nkey-rate +b=1/s\nkey-burst +b=4\n`},
		{"functions limits g --default-max-attempts 5 --default-attempt-timeout 2m --default-retention 7d", cli.OK, `default-max-attempts +5\ndefault-attempt-timeout +2m\ndefault-retention +7d\n`},
		{"functions limits g --default-retention 0 --output json", cli.OK, `\{"limits":\{"default_max_attempts":5,"default_attempt_timeout":"120s"\}\}\n`},
		{"functions limits g --default-max-attempts 101", cli.Usage, `.*give 1 to 100.*`},
		{"enqueue --id third g x", cli.OK, `third\n`},
		{"get third", cli.OK, `.*it ends when 5 have failed.*`},
		{"functions limits f --key-burst c=4", cli.Usage, `.*give key-rate that pattern too.*`},
		{"functions limits f --key-max-running= --key-rate= --key-order strict", cli.OK, `scope +cluster\nkey-order +strict\n`},
		{"functions limits f --key-order=", cli.Usage, `.*--key-order.*it is empty: give a value.*`},
		{"functions limits e --rate 1/h --burst 9 --key-max-running 2", cli.OK, `.*burst +9\n.*`},
		{"functions limits e --burst 0 --key-max-running=", cli.OK, `rate +1/h\nburst +1\nkey-max-running +2\n`},
		{"functions limits f --scope balancer", cli.Usage, `.*leave the scope out.*`},
		{"functions limits f --key-debounce 10s", cli.Usage, `.*remove one of them.*`},
		{"functions limits f --key-debounce 10s --key-order none --output json", cli.OK, `.*"key_debounce":"10s".*`},
		{"functions limits f --key-debounce-max 30s --output json", cli.OK, `.*"key_debounce_max":"30s".*`},
		{"functions limits f --key-debounce 0 --key-debounce-max 0", cli.OK, `f has no limits\n`},
		{"functions limits /http/llm --max-wait 6s", cli.OK, `max-wait +6s\n`},
		{"functions limits llm", cli.OK, `.*the function /http/llm: give that name.*`},
		{"functions limits ll", cli.OK, `ll has no limits\n`},
		{"functions limits f --balance by-key --max-wait 6s", cli.OK, `balance +by-key\nmax-wait +6s\n`},
		{"functions limits f --max-running 2 --output json", cli.OK, `.*"max_running":2,"balance":"BY_KEY","max_wait":"6s".*`},
		{"enqueue --key acme --id keyed f x", cli.OK, `keyed\n`},
		{"explain keyed", cli.OK, `.*prefers one worker for the key "acme".*max-wait of 6s does not apply.*`},
		{"functions limits f --balance leastconn", cli.Usage, `.*give one of round-robin, least-busy, by-key.*`},
		{"functions limits f --max-wait 25h", cli.Usage, `.*give 1ms to 24h.*`},
		{"functions limits f --balance round-robin --max-wait 0", cli.OK, `max-running +2\n`},
		{"functions limits f", cli.OK, `max-running +2\n`},
		{"functions limits sum --clear", cli.OK, `sum has no limits\n`},
		{"wait second", cli.OK, `7\n`},
	} {
		b.want(t, c.code, c.output, strings.Fields(c.args)...)
	}
}
