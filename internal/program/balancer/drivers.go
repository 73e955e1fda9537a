package balancer

import (
	"reparto/internal/blob/stores"
	"reparto/internal/engine/link/rabbit"
	"reparto/internal/server/filedriver"
	"reparto/internal/server/profiles"
)

// addDrivers supplies the parts that package server does not import, since an embedded balancer or the demo must not
// link them.
func (o *settings) addDrivers() {
	o.Blobs.Stores, o.Link.Broker = stores.All{}, rabbit.Broker{}
	if o.Disk.Driver == nil { // a test may have supplied a disk that fails
		o.Disk.Driver = filedriver.Driver{}
	}
	if o.pprof {
		o.HTTP.Profiles = profiles.Handler()
	}
}
