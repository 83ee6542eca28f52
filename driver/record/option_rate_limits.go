package record

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// Rates limit how fast a container receives and sends, and mark what it sends.
type Rates struct {
	// In and Out are bits per second to and from the container, with Ethernet headers. 0 means no limit.
	In  uint64 `json:",omitempty"`
	Out uint64 `json:",omitempty"`
	// Burst is how many bytes may exceed the rate at once; 0 selects a default that depends on the rate.
	Burst uint32 `json:",omitempty"`
	// DSCP is the code point, 0 to 63 (RFC 2474), that is written into the container's outgoing IP packets if Marked is
	// set.
	DSCP   uint8 `json:",omitempty"`
	Marked bool  `json:",omitempty"`
	// Priority is the priority of the container's packets in the queues of the host's links (SO_PRIORITY in socket(7)),
	// 1 to 7; 0 is the kernel's default.
	Priority uint8 `json:",omitempty"`
}

// These are the limits of a rate, in bits per second, and of a burst, in bytes.
const (
	minRate  = 64e3
	maxRate  = 100e9
	minBurst = 1536
	maxBurst = 1 << 30
	// maxBurstTime is the longest burst that the kernel supports, in seconds at the full rate.
	maxBurstTime = 4
)

// networkRateOption turns an endpoint's rate option into a network option, which sets the default for its endpoints.
func networkRateOption(set func(*Rates, string) error) func(*settings, string) error {
	return func(s *settings, v string) error { return set(&s.Rates, v) }
}

func endpointRateOption(set func(*Rates, string) error) func(*EndpointOptions, string) error {
	return func(e *EndpointOptions, v string) error { return set(&e.Rates, v) }
}

var (
	setRateIn  = setParsed(func(r *Rates) *uint64 { return &r.In }, parseRate)
	setRateOut = setParsed(func(r *Rates) *uint64 { return &r.Out }, parseRate)
	setBurst   = setParsed(func(r *Rates) *uint32 { return &r.Burst }, parseBurst)
)

func setDSCP(r *Rates, v string) (err error) {
	r.DSCP, err = parseDSCP(v)
	r.Marked = err == nil
	return err
}

// String returns the options that were set, as users write them.
func (r Rates) String() string {
	if r == (Rates{}) { // most endpoints have no rates, and each metrics scrape calls String
		return ""
	}
	var list []string
	add := func(set bool, name string, v any) {
		if set {
			list = append(list, fmt.Sprintf("%s=%v", name, v))
		}
	}
	add(r.In > 0, "rate_in", formatRate(r.In))
	add(r.Out > 0, "rate_out", formatRate(r.Out))
	add(r.Burst > 0, "burst", r.Burst)
	add(r.Marked, "dscp", r.DSCP)
	add(r.Priority > 0, "priority", r.Priority)
	return strings.Join(list, " ")
}

// Over returns r with its unset fields taken from the network's rates.
func (r Rates) Over(network Rates) (Rates, error) {
	r.In, r.Out = cmp.Or(r.In, network.In), cmp.Or(r.Out, network.Out)
	r.Burst, r.Priority = cmp.Or(r.Burst, network.Burst), cmp.Or(r.Priority, network.Priority)
	if !r.Marked {
		r.DSCP, r.Marked = network.DSCP, network.Marked
	}
	return r, r.check()
}

// check rejects a burst that has no effect, or that is too long for the kernel.
func (r Rates) check() error {
	if r.Burst == 0 {
		return nil
	}
	slowest := cmp.Or(min(r.In, r.Out), r.In, r.Out)
	switch {
	case slowest == 0:
		return errors.New("option burst: has no effect without rate_in or rate_out; add one of them, or remove it")
	case uint64(r.Burst)*8 > maxBurstTime*slowest:
		return fmt.Errorf("option burst: %d bytes take more than %d s at %s; choose at most %d bytes",
			r.Burst, maxBurstTime, formatRate(slowest), maxBurstTime*slowest/8)
	}
	return nil
}

var (
	rateForm  = lazyregexp.New(`^([0-9]{1,12}(?:\.[0-9]{1,9})?) ?([kmg]?)bit(?:s|/s|s/s|/sec)?$`)
	burstForm = lazyregexp.New(`^([0-9]{1,10}) ?(|b|k|kb|m|mb)$`)
)

var rateUnits = map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9}

// parseRate parses a rate as tc writes it. It does not accept the unit mbps, which tc reads as megabytes.
func parseRate(v string) (uint64, error) {
	m := rateForm().FindStringSubmatch(strings.ToLower(v))
	if m == nil {
		return 0, notARate(v)
	}
	n, err := strconv.ParseFloat(m[1], 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a rate: %w", Clip(v), err)
	}
	n = math.Round(n * rateUnits[m[2]])
	if n < minRate || n > maxRate {
		return 0, fmt.Errorf("%s is out of range; choose %s to %s", Clip(v), formatRate(minRate), formatRate(maxRate))
	}
	return uint64(n), nil
}

// otherRateForm matches rates whose unit may mean bits or bytes: 10M, 10MB, 10MB/s, 10mbps.
var otherRateForm = lazyregexp.New(`^([0-9]{1,12}(?:\.[0-9]{1,9})?) ?([kmg]?)(?:|b|b/s|bps)$`)

// notARate returns the error for a value that does not match rateForm, with its cause if that is a common one.
func notARate(v string) error {
	const advice = "write bits per second as 500kbit, 200mbit or 1.5gbit"
	lower := strings.ToLower(v)
	if number, err := strconv.ParseUint(v, 10, 64); err == nil && number == 0 {
		return fmt.Errorf("%q is not a rate; for no limit, leave the option out", Clip(v))
	} else if err == nil && number < minRate {
		return fmt.Errorf("%q has no unit; %s", Clip(v), advice)
	}
	if m := otherRateForm().FindStringSubmatch(lower); m != nil {
		number, _ := strconv.ParseFloat(m[1], 64) // the regular expression has validated the number
		asBytes := strconv.FormatFloat(8*number, 'f', -1, 64)
		return fmt.Errorf("%q could mean bits or bytes per second; write %s%sbit if you mean bits, or %s%[3]sbit if you mean bytes",
			Clip(v), m[1], m[2], asBytes)
	}
	switch {
	case strings.Contains(v, ","):
		return fmt.Errorf("%q has a comma, which could separate thousands or decimals; %s", Clip(v), advice)
	case strings.Contains(lower, "ib"):
		return fmt.Errorf("%q has a binary unit, but rates are decimal; %s", Clip(v), advice)
	}
	return fmt.Errorf("%q is not a rate; %s", Clip(v), advice)
}

// formatRate returns a rate in bits per second as users write it.
func formatRate(bits uint64) string {
	for _, unit := range []string{"g", "m", "k"} {
		if n := float64(bits) / rateUnits[unit]; n >= 1 {
			return strconv.FormatFloat(n, 'f', -1, 64) + unit + "bit"
		}
	}
	return strconv.FormatUint(bits, 10) + "bit"
}

// parseBurst parses a size as tc writes it: a kb has 1024 bytes.
func parseBurst(v string) (uint32, error) {
	m := burstForm().FindStringSubmatch(strings.ToLower(v))
	if m == nil {
		return 0, fmt.Errorf("%q is not a size; write bytes as 65536, 64kb or 1mb", Clip(v))
	}
	n, err := strconv.ParseUint(m[1], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a size: %w", Clip(v), err)
	}
	switch strings.TrimSuffix(m[2], "b") {
	case "k":
		n <<= 10
	case "m":
		n <<= 20
	}
	if n < minBurst || n > maxBurst {
		return 0, fmt.Errorf("%s is out of range; choose %d to %d bytes", Clip(v), minBurst, maxBurst)
	}
	return uint32(n), nil
}

// dscpNames has the DSCP names of the IANA registry, and "be" (best effort), which many programs use.
var dscpNames = func() map[string]uint8 {
	m := map[string]uint8{"be": 0, "df": 0, "le": 1, "va": 44, "ef": 46}
	for class := range uint8(8) {
		m[fmt.Sprintf("cs%d", class)] = class << 3
	}
	for class := uint8(1); class <= 4; class++ {
		for drop := uint8(1); drop <= 3; drop++ {
			m[fmt.Sprintf("af%d%d", class, drop)] = class<<3 | drop<<1
		}
	}
	return m
}()

// parseDSCP parses a DSCP name or a decimal number.
func parseDSCP(v string) (uint8, error) {
	if n, ok := dscpNames[strings.ToLower(v)]; ok {
		return n, nil
	}
	n, err := strconv.ParseUint(v, 10, 8)
	if digits, isHex := strings.CutPrefix(strings.ToLower(v), "0x"); isHex {
		if n, err := strconv.ParseUint(digits, 16, 8); err == nil {
			return 0, fmt.Errorf("%q could be a DSCP or the whole TOS byte, which has the DSCP %d; "+
				"write a name as ef, or a decimal number from 0 to 63", Clip(v), n>>2)
		}
	}
	if err != nil || n > 63 {
		return 0, fmt.Errorf("%q is not a DSCP; write a name as ef, af41 or cs1, or a number from 0 to 63", Clip(v))
	}
	return uint8(n), nil
}

func setPriority(r *Rates, v string) error {
	n, err := strconv.ParseUint(v, 10, 8)
	if err != nil || n < 1 || n > 7 {
		return fmt.Errorf("%q is not a priority; write a number from 1 to 7", Clip(v))
	}
	r.Priority = uint8(n)
	return nil
}
