# Run by .ci/lint, which says which findings count in which files.
# An exception stands on its line, with its reason:  //nolint:NAME // why
version: "2"

linters:
  default: none
  enable:
    - errcheck      # an error is handled, or dropped visibly with _
    - errorlint     # errors are wrapped, so == and type assertions miss them
    - exhaustive    # a new reason or state must not fall through a switch unnoticed
    - govet
    - ineffassign   # a value that nobody reads is often a forgotten check
    - nolintlint    # an exception names its linter and its reason
    - staticcheck
    - unconvert     # a needless conversion hides a later change of the type
    - unused
  settings:
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (net.Conn).Close
        - (*os.File).Close
        - (*reparto/client.Client).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - (google.golang.org/grpc.ClientStream).CloseSend
        - (*github.com/jackc/pgx/v5.Conn).Close
    errorlint:
      errorf: false # %v is how a cause is kept out of an API
    exhaustive:
      # A switch lists every value, or says with a default what the others do.
      default-signifies-exhaustive: true
      ignore-types: '^(google\.golang\.org/|log/slog\.|reflect\.|time\.|go/)' # those of libraries
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # The defaults of staticcheck itself.
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    generated: strict
    rules:
      - path: _test\.go$
        linters: [errcheck]
        text: '\.Close` is not checked' # a test that ends has no use for this error

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
