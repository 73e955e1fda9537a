package conformance

import (
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/cli/conformance/script"
)

var uniqueRows = []Row{{
	"unique/older-balancer",
	"A balancer that does not announce `unique` gets no unique task. The call fails with FEATURE_MISSING.",
	may | announced,
	func(x *scene) {
		x.balancer.features = []string{"keys"}
		x.connect()
		x.refused(x.call("enqueue", "a", script.Call{Unique: "v"}), codes.Unimplemented, reason.FeatureMissing)
		equal(x, "the number of Enqueue calls", len(x.balancer.enqueues), 0)
	},
}}
