//go:build e2e

package guarantees

import (
	"maps"
	"slices"
	"time"

	"pgregory.net/rapid"
)

const (
	year = 365 * 24 * time.Hour
	// strayTime is below the hour by which the dates of a cluster's hosts may differ.
	strayTime = 45 * time.Minute
	// eventsPerDateChange is the average distance between changes of the date.
	eventsPerDateChange = 15
)

var dateSteps = []syntax{
	{kind: dateBack, weight: 1, options: []string{anHour, aYear}},
	{kind: dateForward, weight: 1, options: []string{anHour, aYear}},
}

// withDateChanges inserts changes of the date at random places. They come last, so that they also fall into sequences,
// and so that a seed has the same other events in each way.
func (g *generator) withDateChanges(t *rapid.T, h History) History {
	var choices [][]Event
	for _, s := range g.scenario.dateChanges {
		events := slices.DeleteFunc(g.scenario.events(s), func(e Event) bool { return !g.way.canPlay(e) })
		if len(events) > 0 {
			choices = append(choices, slices.Repeat([][]Event{events}, s.weight)...)
		}
	}
	if len(choices) == 0 {
		return h
	}
	for range len(h) / eventsPerDateChange {
		after := drawIndex(t, len(h)) // The first event may choose the release.
		h = slices.Insert(h, after+1, pick(t, pick(t, choices)))
	}
	return h
}

// dateStep returns how far an event sets the date forward.
func (e Event) dateStep() time.Duration {
	step := map[string]time.Duration{anHour: time.Hour, aYear: year}[e.Option]
	if e.Kind == dateBack {
		return -step
	}
	return step
}

// hostDate returns the date that the plugin sees.
func (r *runner) hostDate() time.Time { return r.now().Add(r.quick.plugin.dateShift) }

// stepDate sets the host's date. It ends the promises that rest on the date in a record, as the guarantees say.
func (r *runner) stepDate(e Event) {
	step := e.dateStep()
	r.quick.plugin.stepDate(step)
	for _, c := range r.clients {
		c.ageUnknown = true
		if step > 0 {
			c.validUntil = c.validUntil.Add(-step)
		}
	}
	if step == year {
		r.expireRemovedNetworks()
	}
}

// expireRemovedNetworks ends the promises that only the records of removed networks may keep.
func (r *runner) expireRemovedNetworks() {
	absent := func(at attachment) bool {
		c := r.model.containers[at.container]
		return c == nil || !c.running || !c.isOn(at.network)
	}
	for _, promises := range []promisedAddresses{r.addresses, r.addresses6} {
		maps.DeleteFunc(promises, func(_ attachment, promise *promisedAddress) bool { return promise.networkRemoved })
	}
	for name, c := range r.clients {
		if absent(attachment{name, c.static.network}) {
			c.static = staticPromise{}
		}
	}
	r.model.doubtUnnamedPolicies()
	for name, grant := range r.ports {
		if absent(attachment{name, grant.promisedOn}) {
			grant.promisedOn = ""
		}
	}
}

// stepDates sets the date of all hosts, also of those that are off.
func (r *clusterRunner) stepDates(e Event) {
	for _, q := range r.hosts {
		q.plugin.stepDate(e.dateStep())
	}
	if e.dateStep() == year {
		maps.DeleteFunc(r.promised, func(who resident, _ address) bool { return r.networkRemoved[who] })
	}
}

// strayDate sets the date of one host back, or corrects it.
func (r *clusterRunner) strayDate(host string) {
	step := -strayTime
	if r.strayed[host] {
		step = strayTime
	}
	r.strayed[host] = !r.strayed[host]
	r.hosts[host].plugin.stepDate(step)
}
