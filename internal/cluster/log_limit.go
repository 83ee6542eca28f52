package cluster

import (
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

// Other hosts can cause this many log lines at once, and then one every linePause.
const (
	mostLines = 32
	linePause = 30 * time.Second
)

// Chatter limits log lines that other hosts can cause. The zero value is ready to use.
type Chatter struct {
	mu      sync.Mutex
	began   bool
	left    int
	since   time.Time
	dropped int
}

// may reports whether to log a line now, and how many were dropped since the last one.
func (c *Chatter) may(now time.Time) (ok bool, dropped int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.began {
		c.began, c.left, c.since = true, mostLines, now
	}
	if n := int(now.Sub(c.since) / linePause); n > 0 {
		c.left, c.since = min(c.left+n, mostLines), now
	}
	if c.left == 0 {
		c.dropped++
		return false, 0
	}
	c.left--
	dropped, c.dropped = c.dropped, 0
	return true, dropped
}

// Allows is may, and logs the number of dropped lines.
func (c *Chatter) Allows(log logrus.FieldLogger) bool {
	ok, dropped := c.may(time.Now())
	if dropped > 0 {
		log.Warnf("%d further lines about other hosts were not logged: there were too many at once", dropped)
	}
	return ok
}
