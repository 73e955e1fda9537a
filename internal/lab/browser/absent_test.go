package browser

import "testing"

func TestLivePages_WorkerDrainsAndReturns_SayWhatHappenedAndFollow(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, "")
	ofWorker, ofFunction := openBrowser(t, b), openBrowser(t, b)
	ofWorker.open("worker?id=worker-1")
	ofWorker.wants("rack=7")
	ofFunction.open("function?name=sum")
	ofFunction.wants("worker-1")

	b.client("drain", "worker-1")
	ofWorker.wants("worker-1 has ", "This console last saw it")
	ofFunction.wants("sum has no worker")

	b.startWorker("renamed")
	ofWorker.wants("from the same host and for the same function: renamed")
	ofFunction.wants("renamed")

	b.startWorker("worker-1")
	ofWorker.wants("Free slots")
}
