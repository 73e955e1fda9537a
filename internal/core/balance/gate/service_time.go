package gate

import (
	"time"

	"reparto/internal/core/balance/clock"
)

// ServiceTime is the moving average of how long the attempts of a function hold their slots.
type ServiceTime struct {
	Mean    time.Duration
	samples int // up to serviceWindow
}

// serviceWindow is about how many attempts the average covers.
const serviceWindow = 32

// MinServiceSamples is how many attempts it takes to predict anything.
const MinServiceSamples = 5

// Add records an attempt. One that was cancelled would have taken longer, or its handler
// hung: it can only raise the average, and only by a little.
func (m *ServiceTime) Add(took time.Duration, cancelled bool) {
	if cancelled && m.samples > 0 {
		took = min(max(took, m.Mean), 4*m.Mean)
	}
	m.samples = min(m.samples+1, serviceWindow)
	m.Mean += (took - m.Mean) / time.Duration(m.samples)
}

// ToFinish predicts how long n attempts take in so many slots; 0 if it is not known.
func (m *ServiceTime) ToFinish(n, slots int) time.Duration {
	if n == 0 || m.samples < MinServiceSamples {
		return 0
	}
	return clock.Times(m.Mean, float64(n)/float64(slots))
}
