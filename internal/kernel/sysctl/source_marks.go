package sysctl

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// sourceMarks makes reverse path filtering look up the route back with the packet's mark.
const sourceMarks = "net/ipv4/conf/all/src_valid_mark"

// IgnoresMarks reports whether a link has reverse path filtering that ignores the marks of packets.
func (s *Settings) IgnoresMarks() (bool, error) {
	if on, err := s.On(sourceMarks); on || err != nil {
		return false, err
	}
	links, err := os.ReadDir(filepath.Join(s.root, "net/ipv4/conf"))
	if err != nil {
		return false, fmt.Errorf("read sysctls: %w", err)
	}
	for _, l := range links {
		if ignores, err := s.linkIgnoresMarks(l.Name()); ignores || err != nil {
			return ignores, err
		}
	}
	return false, nil
}

// linkIgnoresMarks is IgnoresMarks for one link. The links of [Settings.PortsOnly] filter, but have their own
// src_valid_mark.
func (s *Settings) linkIgnoresMarks(link string) (bool, error) {
	filters, err := s.On("net/ipv4/conf/" + link + "/rp_filter")
	if !filters || err != nil {
		return false, err
	}
	heeds, err := s.On("net/ipv4/conf/" + link + "/src_valid_mark")
	return !heeds, err
}

// HeedMarks makes reverse path filtering heed the marks of packets. The setting affects other programs' marks too, so
// it stays unchanged on a host that does not filter.
func (s *Settings) HeedMarks(d *datapath.Done) error {
	if needed, err := s.IgnoresMarks(); !needed {
		return err
	}
	changed, err := s.Set(sourceMarks, "1")
	if changed {
		d.Say("sysctl net.ipv4.conf.all.src_valid_mark=1")
	}
	return err
}

// FiltersStrictly reports whether a link has strict reverse path filtering. The kernel takes the higher value of the
// link and of "all".
func (s *Settings) FiltersStrictly() (bool, error) {
	const strict, loose = "1\n", "2\n"
	conf := filepath.Join(s.root, "net/ipv4/conf")
	mode := func(link string) string {
		b, _ := os.ReadFile(filepath.Join(conf, link, "rp_filter")) // the link may be gone
		return string(b)
	}
	if all := mode("all"); all == strict || all == loose {
		return all == strict, nil
	}
	links, err := os.ReadDir(conf)
	if err != nil {
		return false, fmt.Errorf("read sysctls: %w", err)
	}
	return slices.ContainsFunc(links, func(l os.DirEntry) bool { return mode(l.Name()) == strict }), nil
}
