package main

import (
	"reparto/internal/blob/stores"
	"reparto/internal/engine/link/rabbit"
	"reparto/internal/server/profiles"
)

// addDrivers supplies the parts that package server does not import, since an embedded balancer must not link them.
func (o *settings) addDrivers() {
	o.Blobs.Stores, o.Link.Broker = stores.All{}, rabbit.Broker{}
	if o.pprof {
		o.HTTP.Profiles = profiles.Handler()
	}
}
