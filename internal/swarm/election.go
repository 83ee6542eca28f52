package swarm

import "time"

// registering is how long after its start a process may still be asked for its capabilities because
// it started. The engine asks at once, but an overloaded machine may take long.
const registering = 30 * time.Second

// Election returns a function to call each time the engine asks for capabilities. That function
// calls f, unless the engine may be registering this process. The engine asks for two reasons, and
// only the time distinguishes them: a swarm allocator usually starts long after the plugin. An
// allocator that was running when the plugin crashed continues without repeating anything, so a
// registration must never be taken for an election. The opposite mistake only keeps addresses that
// the election would have freed.
func Election(f func()) func() {
	start := time.Now()
	return func() {
		if time.Since(start) > registering {
			f()
		}
	}
}
