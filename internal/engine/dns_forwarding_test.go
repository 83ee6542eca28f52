package engine

import "testing"

func TestVersionAndBuildTimeTellWhetherEngineWithholdsDNS(t *testing.T) {
	for _, c := range []struct {
		version, built      string
		withholds, forwards bool
	}{
		{version: "20.10.24+dfsg1", built: "2024-10-12T15:19:49.000000000+00:00"},
		{version: "20.10.24+dfsg1", built: "2026-12-22T10:07:49.000000000+00:00", withholds: true},
		{version: "20.10.24+dfsg1", built: "2027-03-01T00:00:00.000000000+00:00", withholds: true},
		{version: "20.10.24+dfsg1"},
		{version: "20.10.27", built: "2027-03-01T00:00:00.000000000+00:00"},
		{version: "23.0.10"},
		{version: "23.0.11", withholds: true},
		{version: "24.0.9"},
		{version: "25.0.4"},
		{version: "25.0.5", withholds: true},
		{version: "25.0.17", withholds: true},
		{version: "26.0.0", withholds: true},
		{version: "26.1.2", withholds: true},
		{version: "26.1.3", forwards: true},
		{version: "26.1.5+dfsg1", forwards: true},
		{version: "29.0.0-rc.1", forwards: true},
		{version: "dev"},
	} {
		e := &Engine{Version: c.version, BuildTime: c.built}
		if e.WithholdsDNS() != c.withholds || e.ForwardsDNS() != c.forwards {
			t.Errorf("%+v: withholds %t, forwards %t", c, e.WithholdsDNS(), e.ForwardsDNS())
		}
	}
}
