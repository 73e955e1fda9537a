package console

import (
	"net/http"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// request reads the query and the form of a request.
type request struct{ r *http.Request }

// clients calls the balancer for one request, with the rights of its caller.
type clients struct {
	request
	conn      grpc.ClientConnInterface
	tasks     pb.TaskServiceClient
	admin     pb.AdminServiceClient
	schedules pb.ScheduleServiceClient
}

func newClients(r *http.Request, conn grpc.ClientConnInterface) *clients {
	return &clients{
		request:   request{r},
		conn:      conn,
		tasks:     pb.NewTaskServiceClient(conn),
		admin:     pb.NewAdminServiceClient(conn),
		schedules: pb.NewScheduleServiceClient(conn),
	}
}
