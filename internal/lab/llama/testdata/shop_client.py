"""Use shop.py at the URL in the first argument, and print what its answers say."""

import sys

import httpx

# The balancer sets these on each answer.
OWN_HEADERS = {
    "cache-control",
    "content-security-policy",
    "x-content-type-options",
    "x-accel-buffering",
}
# These differ between two answers, or two connections.
VARYING_HEADERS = {"date", "connection", "transfer-encoding", "content-length"}

base = sys.argv[1]
client = httpx.Client(follow_redirects=True, trust_env=False, timeout=60)


def show(answer: httpx.Response) -> httpx.Response:
    ignored = OWN_HEADERS | VARYING_HEADERS
    headers = sorted(item for item in answer.headers.multi_items() if item[0] not in ignored)
    print(f"{answer.status_code} {answer.url} {headers} {answer.text!r}".replace(base, "BASE"))
    return answer


created = show(client.post(f"{base}/items", json={"name": "lamp"}))
show(client.get(created.headers["Location"]))
page = show(client.get(f"{base}/list"))
while "next" in page.links:
    page = show(client.get(page.links["next"]["url"]))
for _ in range(10):
    show(client.post(f"{base}/private", content=bytes(2_000_000), headers={"X-Key": "wrong"}))
show(client.post(f"{base}/files", files={"file": bytes(range(256)) * 8000}))
show(client.get(f"{base}/events"))
show(client.get(f"{base}/list?page=last"))
