package amqp

import amqp "github.com/rabbitmq/amqp091-go"

// settlement marks a delivery as ready to be acknowledged or rejected.
type settlement struct {
	tag    uint64
	reject bool // pass the message to the queue's dead-letter exchange
}

// ledger knows which deliveries of a channel are settled, so that one acknowledgement can
// cover many. Tags are consecutive and begin with 1.
type ledger struct {
	low  uint64          // this one and all before it are settled
	done map[uint64]bool // settled ones after low
}

// settle records settled deliveries. upTo is the tag for one cumulative acknowledgement, or
// 0. single has the tags that follow an unsettled delivery and so must be acknowledged one
// by one.
func (l *ledger) settle(settled []settlement) (upTo uint64, single []uint64) {
	for _, s := range settled {
		l.done[s.tag] = true
	}
	for l.done[l.low+1] {
		l.low++
		delete(l.done, l.low)
	}
	for _, s := range settled {
		switch {
		case s.reject:
		case s.tag <= l.low:
			upTo = max(upTo, s.tag)
		default:
			single = append(single, s.tag)
		}
	}
	return upTo, single
}

// acknowledge acknowledges settled messages, until the channel settled is closed. It ignores
// errors: they close the AMQP channel, which ends the session.
func acknowledge(ch *amqp.Channel, settled <-chan []settlement) {
	l := ledger{done: map[uint64]bool{}}
	for some := range settled {
		for _, s := range some {
			if s.reject {
				_ = ch.Reject(s.tag, false)
			}
		}
		upTo, single := l.settle(some)
		if upTo > 0 {
			_ = ch.Ack(upTo, true)
		}
		for _, tag := range single {
			_ = ch.Ack(tag, false)
		}
	}
}
