#!/usr/bin/env bash
# Builds the manual as a static site, into dist/ beside this script. A dead link fails the build.
#
# It needs Node, and a Python with Sphinx, grpcio and protobuf; PYTHON may name one. As root on Debian, it installs
# those three. DOCS_BASE is the path at which the site will be served, such as /reparto/.
. "$(dirname "$0")/../../../.ci/lib.sh"

has_sphinx() { "$1" -c 'import sphinx, grpc, google.protobuf' 2>/dev/null; }
python=${PYTHON:-python3}
if ! has_sphinx "$python"; then
  python=/usr/bin/python3
  [ "$(id -u)" != 0 ] || debian python3-{sphinx,grpcio,protobuf}
  has_sphinx "$python" || die 'the reference for Python needs Sphinx: pip install sphinx grpcio protobuf'
fi

build_typescript
cd internal/lab/site
node_modules .
PATH=$PWD/node_modules/.bin:$PATH

vitepress build
typedoc --out dist/api/typescript
"$python" -m sphinx -q -d "$tmp/doctrees" python dist/api/python
echo 'The site is in internal/lab/site/dist.'
