package metrics

// maxSeries limits the series of each metric.
const maxSeries = 2000

// admitSeries reports whether the current metric has room for another series. If not, it counts the series as left out.
func (e *encoder) admitSeries() bool {
	if len(e.series) >= maxSeries {
		e.leftOut++
		return false
	}
	return true
}

// end writes how many series were left out, and flushes.
func (e *encoder) end() error {
	e.single("weft_series_left_out", gauge, "Series above the limit for each metric, which are missing here.", float64(e.leftOut))
	e.writeFamily()
	if e.err != nil {
		return e.err
	}
	return e.w.Flush()
}

// maxCallNames limits the values of the label "call": an engine may send names that weft does not know.
const maxCallNames = 50

// callLabel returns the label for a call: its name, or "other" for a new name above the limit.
func (m *Metrics) callLabel(name string) string {
	m.knownMu.Lock()
	defer m.knownMu.Unlock()
	if !m.known[name] && len(m.known) >= maxCallNames {
		return "other"
	}
	m.known[name] = true
	return name
}
