package driver

import (
	"fmt"
	"strings"
	"testing"
)

// The keys in these tests are spelled out, because they are a stored format.

func setRecord(t *testing.T, in records, key, value string) {
	t.Helper()
	if err := in.Set(t.Context(), key, []byte(value)); err != nil {
		t.Fatal(err)
	}
}

func TestStartDeletesSideRecordsWithoutOwner(t *testing.T) {
	r := newRig(t)
	for _, prefix := range []string{"antispoof/", "pooluser/", "owndns/", "parent/", "swarm-network/", "router/", "onlink/"} {
		setRecord(t, r.nets, prefix+net1, `{"Version":1}`)
	}
	setRecord(t, r.eps, "gateway/"+net1+"/"+ep1, `"10.1.0.254"`)
	setRecord(t, r.eps, "closed-ports/"+net1+"/"+ep1, `{"Version":1,"Ports":["8080:80"]}`)
	r.restart()
	r.synced()
}

func TestStartDeletesDamagedSideRecordsOfEndpoint(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	for _, prefix := range []string{"gateway/", "closed-ports/"} {
		setRecord(t, r.eps, prefix+net1+"/"+ep1, "{")
	}
	r.restart()
	r.synced()
}

func TestReadableRefusesSideRecordOfLaterRelease(t *testing.T) {
	for _, prefix := range []string{"parent/", "swarm-network/", "router/"} {
		nets := newMemoryStore()
		setRecord(t, nets, prefix+net1, `{"Version":1,"Later":true}`)
		err := CheckRecords(t.Context(), nets, newMemoryStore())
		if !strings.Contains(fmt.Sprint(err), prefix+net1) {
			t.Errorf("%s: got %v, want an error that names the record", prefix, err)
		}
	}
}
