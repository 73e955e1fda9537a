package conformance

import "reparto/internal/lab/conformance/script"

var uniqueRows = []Row{{
	"unique/sent",
	"A client sends the unique value of a task.",
	may | announced,
	func(x *scene) {
		x.connect()
		x.call("enqueue", "a", script.Call{Unique: "v"})
		equal(x, "unique", next(x, "Enqueue", &x.balancer.enqueues).request.GetTasks()[0].GetUnique(), "v")
	},
}}
