package datapath

import (
	"fmt"
	"testing"
)

func TestRangeOfPortsIsDividedIntoFewestBlocks(t *testing.T) {
	for ports, want := range map[[2]uint16]string{
		{80, 80}:       "80 ",
		{0, 65535}:     "0-65535 ",
		{8000, 8033}:   "8000-8015 8016-8031 8032 8033 ",
		{61183, 65535}: "61183 61184-61439 61440-65535 ",
	} {
		got := ""
		for _, block := range (Element{Proto: TCP, Port: ports[0], More: ports[1] - ports[0]}).InPortBlocks() {
			got += fmt.Sprint(portRange(block.Port, block.More), " ")
		}
		if got != want {
			t.Errorf("%v: got %s, want %s", ports, got, want)
		}
	}
}
