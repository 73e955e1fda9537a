package main

import (
	"net"
	"strings"
)

// unixHints begins with curl, which most machines have and which compiles nothing.
const unixHints = `
Try next, in another terminal:
  curl --data 1,2,3,4,5 {http}/v1/functions/sum
  printf 'TASK|t1|1,2,3,4,5\n' | {nc} {host} {port}
  grpcurl -plaintext -d '{"function":"sum","text":"1,2,3,4,5"}' \
    {grpc} reparto.v1.TaskService/Submit
  grpcurl -plaintext -d '{"name":"Ana"}' \
    {grpc} helloworld.Greeter/SayHello
  go run ./cmd/client submit{flag} sum 1,2,3,4,5
  seq 1 100000 | go run ./cmd/client submit{flag} sum - | tail -1

Add a worker that runs a command, and submit a task to it:
  go run ./cmd/worker{flag} --exec 'rev=rev'
  go run ./cmd/client submit{flag} rev hola

Ctrl-C ends the demo.
`

// powerShellHints passes JSON through a pipe, because PowerShell before 7.3 drops the quotes inside an argument.
const powerShellHints = `
Try next, in another PowerShell:
  curl.exe --data '1,2,3,4,5' {http}/v1/functions/sum
  $s = [Net.Sockets.TcpClient]::new('{host}', {port}).GetStream()
  $w = [IO.StreamWriter]::new($s); $w.WriteLine('TASK|t1|1,2,3,4,5'); $w.Flush()
  [IO.StreamReader]::new($s).ReadLine(); $s.Close()
  '{"function":"sum","text":"1,2,3,4,5"}' |
    grpcurl -plaintext -d '@' {grpc} reparto.v1.TaskService/Submit
  '{"name":"Ana"}' |
    grpcurl -plaintext -d '@' {grpc} helloworld.Greeter/SayHello
  go run ./cmd/client submit{flag} sum '1,2,3,4,5'
  1..100000 | go run ./cmd/client submit{flag} sum - | Select-Object -Last 1

Add a worker that runs a command, and submit a task to it:
  go run ./cmd/worker{flag} --exec 'host=hostname'
  go run ./cmd/client submit{flag} host hola

Ctrl-C ends the demo.
`

// ports has the addresses at which the demo listens.
type ports struct{ grpc, http, text string }

// hints returns example commands that the user can try against the demo, written for the given operating system.
func (p ports) hints(goos string) string {
	host, port, _ := net.SplitHostPort(p.text) // can't fail: the address comes from a listener
	flag := ""
	if p.grpc != "127.0.0.1:9090" && p.grpc != "[::1]:9090" {
		flag = " --balancer " + p.grpc
	}
	text, netcat := unixHints, "nc -N"
	switch goos {
	case "windows":
		text = powerShellHints
	case "darwin":
		netcat = "nc" // the nc of macOS half-closes the connection by default, and its -N means something else
	}
	return strings.NewReplacer(
		"{flag}", flag, "{grpc}", p.grpc, "{http}", p.http, "{host}", host, "{port}", port, "{nc}", netcat,
	).Replace(text)
}
