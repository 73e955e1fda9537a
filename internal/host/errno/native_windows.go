package errno

import (
	"syscall"

	"golang.org/x/sys/windows"
)

var native = map[syscall.Errno][]syscall.Errno{
	syscall.EADDRINUSE:   {windows.WSAEADDRINUSE},
	syscall.ECONNREFUSED: {windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED},
	syscall.ECONNRESET:   {windows.WSAECONNRESET, windows.WSAECONNABORTED, windows.ERROR_NETNAME_DELETED},
	syscall.EHOSTUNREACH: {windows.WSAEHOSTUNREACH},
	syscall.ENETUNREACH:  {windows.WSAENETUNREACH},
	syscall.EPIPE:        {windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA, windows.WSAESHUTDOWN},
	syscall.ETIMEDOUT:    {windows.WSAETIMEDOUT},
}
