package cluster

import (
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

// Other hosts can cause a burst of logBurst log lines, and then one every logInterval.
const (
	logBurst    = 32
	logInterval = 30 * time.Second
)

// LogLimiter limits log lines that other hosts can cause. The zero value is ready to use.
type LogLimiter struct {
	mu      sync.Mutex
	began   bool
	left    int
	since   time.Time
	dropped int
}

// may reports whether a line may be logged now, and how many were dropped since the last one.
func (c *LogLimiter) may(now time.Time) (ok bool, dropped int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.began {
		c.began, c.left, c.since = true, logBurst, now
	}
	if n := int(now.Sub(c.since) / logInterval); n > 0 {
		c.left, c.since = min(c.left+n, logBurst), now
	}
	if c.left == 0 {
		c.dropped++
		return false, 0
	}
	c.left--
	dropped, c.dropped = c.dropped, 0
	return true, dropped
}

// Allows reports whether a line may be logged now. If lines were dropped before it, Allows logs their number.
func (c *LogLimiter) Allows(log logrus.FieldLogger) bool {
	ok, dropped := c.may(time.Now())
	if dropped > 0 {
		log.Warnf("%d further lines about other hosts were not logged: there were too many at once", dropped)
	}
	return ok
}
