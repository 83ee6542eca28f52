package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/space"
)

// history prints who held an address, or which addresses a container held.
func (p program) history(ctx context.Context, find func() (string, error), words []string, at, inSpace string, asJSON bool) error {
	var q history.Query
	if len(words) == 1 {
		var err error
		if q.Address, err = netip.ParseAddr(words[0]); err != nil {
			q.Who = words[0]
		}
		q.Address = q.Address.Unmap()
	}
	now := time.Now()
	if p.now != nil {
		now = p.now()
	}
	var err error
	if q.Since, q.Until, err = parsePeriod(at, now); err != nil {
		return usageErrorf("--at %s: %v", at, err)
	}
	var raw json.RawMessage
	if err := p.post(ctx, find, admin.PathHistory, q, &raw); err != nil {
		return err
	}
	if inSpace != "" {
		if raw, err = tenuresInSpace(raw, inSpace); err != nil {
			return fmt.Errorf("history: %w", err)
		}
	}
	if asJSON {
		return p.printDocument(raw, false)
	}
	var list []history.Tenure
	if err := json.Unmarshal(raw, &list); err != nil {
		return fmt.Errorf("history: %w", err)
	}
	if len(list) == 0 {
		answer := "no entry in the history"
		if inSpace != "" {
			answer += " in space " + inSpace + " (for a tenant, write --space tenant=NAME)"
		}
		if q.Who != "" {
			answer += "; before Docker 29, containers' names are not known: search by address"
		}
		_, err := fmt.Fprintln(p.out, answer)
		return err
	}
	return p.printTable(historyRows(list, now.Location()))
}

// tenuresInSpace filters the plugin's response by space. The command does this, so that it works with every plugin.
func tenuresInSpace(raw json.RawMessage, name string) (json.RawMessage, error) {
	var list []history.Tenure
	if err := json.Unmarshal(raw, &list); err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(t history.Tenure) bool { return !space.Pool{Space: t.Space}.InSpace(name) })
	return json.Marshal(list)
}

// historyRows returns a table row for each period in which a container held an address. Times are in the given zone, to
// the second.
func historyRows(list []history.Tenure, zone *time.Location) [][]string {
	rows := [][]string{{"ADDRESS", "CONTAINER", "ENDPOINT", "MAC", "FROM", "TO", "POOL"}}
	for _, t := range list {
		who, to := terminal.OrDash(t.Name), "now"
		if t.Name == "" && t.As == "gateway" {
			who = "(gateway)"
		}
		if !t.To.IsZero() {
			to = t.To.In(zone).Format(timeLayout)
		}
		endpoint, from := terminal.OrDash(terminal.Short(t.Endpoint)), t.From.In(zone).Format(timeLayout)
		pool := t.Pool.String()
		if tenant := space.TenantOf(t.Space); tenant != "" {
			pool += " of tenant " + tenant
		}
		rows = append(rows, []string{t.Address.String(), who, endpoint, terminal.OrDash(t.MAC), from, to, pool})
	}
	return rows
}

const timeLayout = "2006-01-02 15:04:05"

// layouts are the accepted forms of a time, each with the length of the period that it stands for.
var layouts = []struct {
	text  string
	lasts time.Duration
}{
	{timeLayout, time.Second}, {"2006-01-02T15:04:05", time.Second}, {"2006-01-02 15:04", time.Minute}, {"2006-01-02T15:04", time.Minute},
	{"15:04:05", time.Second}, {"15:04", time.Minute},
}

// parsePeriod parses a day, a time of day (the last one before now), or both, in the zone of now.
// It returns the beginning and end of that second, minute or day, or zero times for "".
func parsePeriod(s string, now time.Time) (since, until time.Time, err error) {
	if s == "" {
		return since, until, nil
	}
	last := func(t time.Time, d time.Duration) (time.Time, time.Time, error) { return t, t.Add(d - 1), nil }
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return last(t, time.Second)
	}
	if t, err := time.ParseInLocation(time.DateOnly, s, now.Location()); err == nil {
		return t, t.AddDate(0, 0, 1).Add(-1), nil
	}
	for _, l := range layouts {
		t, err := time.ParseInLocation(l.text, s, now.Location())
		if err != nil {
			continue
		}
		if t.Year() == 0 { // A time without a date means today, or yesterday if that time has not come yet.
			y, m, d := now.Date()
			if t = time.Date(y, m, d, t.Hour(), t.Minute(), t.Second(), 0, now.Location()); t.After(now) {
				t = time.Date(y, m, d-1, t.Hour(), t.Minute(), t.Second(), 0, now.Location())
			}
		}
		return last(t, l.lasts)
	}
	return since, until, errors.New("write 14:05, 2006-01-02, 2006-01-02 14:05, or 2006-01-02T14:05:00Z")
}
