package servers

import (
	"os"
	"syscall"
)

// RabbitMQ is only started on Unix, where its programs are found.
const sigStop, sigCont = syscall.SIGTERM, syscall.SIGTERM

func inGroup(int) *syscall.SysProcAttr { return nil }

func hasEnded(*os.Process) bool { return true }
