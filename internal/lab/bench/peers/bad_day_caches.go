package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"
)

// In the rows for caches, a worker runs a batch of calls at once, as a model server does. It remembers its latest keys.
const (
	batchSize  = 8
	cacheKeys  = 40 // that the calls have, each as often
	cacheSize  = 16 // in keys
	keyHeader  = "Reparto-Key"
	hitResult  = "hit"
	spareSlots = 2 * batchSize
)

// haproxyHashing follows haproxyTuning. A worker gets at most 1.5 times the average load.
const haproxyHashing = `  balance hdr(` + keyHeader + `)
  hash-type consistent
  hash-balance-factor 150
`

var (
	calmCacheDay    = day{name: "cache hits", load: 0.6, caches: true}
	backlogCacheDay = day{name: "cache hits, with a backlog", load: 1.2, caches: true}
)

func cacheRows(length time.Duration) []row {
	systems := func(maxRunning int) []poolSystem {
		byKey := withLimits(recommendedSettings, "--balance", "by-key", "--max-running", strconv.Itoa(maxRunning))
		return []poolSystem{
			{plainReparto, repartoPool(defaultSettings)},
			{recommendedReparto, repartoPool(byKey)},
			{plainHAProxy, haproxyPool("")},
			{tunedHAProxy, haproxyPool(haproxyTuning + haproxyHashing)},
		}
	}
	return []row{
		calmCacheDay.row(spareSlotsName, spareSlots, length, systems(0)),
		backlogCacheDay.row(rightSlots, batchSize, length, systems(0)),
		backlogCacheDay.row(spareSlotsName, spareSlots, length, systems(poolSize*batchSize)),
	}
}

// cache holds the latest keys of a worker, the newest last.
type cache struct {
	mu   sync.Mutex
	keys []string
}

// use reports whether the cache had the key, and adds it.
func (c *cache) use(key string) (hit bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := slices.Index(c.keys, key)
	switch {
	case at >= 0:
		c.keys = slices.Delete(c.keys, at, at+1)
	case len(c.keys) == cacheSize:
		c.keys = c.keys[1:]
	}
	c.keys = append(c.keys, key)
	return at >= 0
}

// measureHits returns the share of the successes that have found their key in a cache. The first success of a key
// does not count, since it can't.
func (d day) measureHits(ctx context.Context, url string, arrivals []time.Duration, title string) (cells, error) {
	var mu sync.Mutex // guards the next three
	random := rand.New(rand.NewPCG(uint64(len(arrivals)), 1))
	served, hits := map[string]bool{}, 0
	good, err := countSuccesses(ctx, arrivals, func(ctx context.Context) (bool, error) {
		mu.Lock()
		key := fmt.Sprint("chat-", random.IntN(cacheKeys))
		mu.Unlock()
		result, err := d.post(ctx, url, key)
		if result != poolResult && result != hitResult {
			return false, err
		}
		mu.Lock()
		defer mu.Unlock()
		served[key] = true
		if result == hitResult {
			hits++
		}
		return true, err
	})
	return cells{title: float64(hits) / float64(max(good-len(served), 1))}, err
}
