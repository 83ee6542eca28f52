package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func openEtcd(t *testing.T, c store.EtcdConfig) *store.Etcd {
	t.Helper()
	if c.Log == nil {
		log := logrus.New()
		log.SetOutput(waittest.Output(t))
		c.Log = log
	}
	e, err := store.OpenEtcd(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

// slowMachineConfig returns the settings for a cluster whose members all run. The call timeout is long enough for a
// busy machine.
func slowMachineConfig(c *etcdtest.Cluster) store.EtcdConfig {
	return store.EtcdConfig{Endpoints: c.Endpoints, CA: c.CA, Cert: c.Cert, Key: c.Key, CallTime: waittest.Timeout}
}

// shortTimeout is the timeout of calls that cannot succeed. It may pass before a call has got far, so tests repeat such
// a call until it fails in the expected way.
const shortTimeout = 100 * time.Millisecond

// leaseOver is longer than a lease lasts without renewal.
const leaseOver = 8 * time.Second

// within returns a context that ends after a time.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// mirror is a follower's copy of the records.
type mirror struct {
	mu        sync.Mutex
	have      map[string]string
	snapshots int
	events    int
	deletions int
}

func follow(t *testing.T, e *store.Etcd, prefix string) *mirror {
	t.Helper()
	m := &mirror{}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- e.Follow(ctx, prefix, func(list []store.Record) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.snapshots++
			m.have = map[string]string{}
			for _, r := range list {
				m.have[r.Key] = string(r.Value)
			}
		}, func(ev store.Event) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.events++
			if ev.Deleted {
				m.deletions++
				delete(m.have, ev.Key)
			} else {
				m.have[ev.Key] = string(ev.Value)
			}
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("follow ended with %v", err)
		}
	})
	waittest.Until(t, "first snapshot", func() bool { return m.count() > 0 })
	return m
}

func (m *mirror) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshots
}

func (m *mirror) deleted() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.deletions
}

func (m *mirror) is(want map[string]string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Equal(want, m.have)
}

func (m *mirror) has(key string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, ok := m.have[key]
	return ok
}

// contents returns the records in the store.
func contents(t *testing.T, e *store.Etcd, prefix string) map[string]string {
	t.Helper()
	var list []store.Record
	waittest.For(t, "list "+prefix, func() (err error) { // List fails during a leader election
		list, err = e.List(t.Context(), prefix)
		return err
	})
	m := map[string]string{}
	for _, r := range list {
		m[r.Key] = string(r.Value)
	}
	return m
}

// create writes a new record, and repeats that until it clearly succeeds.
func create(t *testing.T, e *store.Etcd, key string) {
	t.Helper()
	waittest.For(t, "create "+key, func() error {
		_, err := e.Put(t.Context(), store.Record{Key: key, Value: []byte(key)})
		if errors.Is(err, store.ErrExists) {
			_, err = e.Get(t.Context(), key)
		}
		return err
	})
}

func TestOpenEtcdValidatesEndpointsAndCredentials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "no.pem")
	if err := os.WriteFile(file, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := "want etcd://host:2379,host2:2379, or etcds:// for TLS"
	for _, c := range []struct {
		config store.EtcdConfig
		want   string
	}{
		{store.EtcdConfig{}, `open store "": ` + want},
		{store.EtcdConfig{Endpoints: "http://h:1"}, `open store "http://h:1": ` + want},
		{store.EtcdConfig{Endpoints: "etcd://"}, `open store "etcd://": "": not a host and port; ` + want},
		{store.EtcdConfig{Endpoints: "etcd://a,,b"}, `open store "etcd://a,,b": "": not a host and port; ` + want},
		{store.EtcdConfig{Endpoints: "etcd://a:x"}, `open store "etcd://a:x": "a:x": not a host and port; ` + want},
		{store.EtcdConfig{Endpoints: "etcd://u:p@a:1"}, `open store "etcd://u:p@a:1": "u:p@a:1": not a host and port; ` + want},
		{store.EtcdConfig{Endpoints: "etcd://a/b"}, `open store "etcd://a/b": "a/b": not a host and port; ` + want},
		{store.EtcdConfig{Endpoints: "etcd://a", CA: file}, `open store "etcd://a": TLS files are set, but etcd:// does not use TLS; write etcds://`},
		{store.EtcdConfig{Endpoints: "etcds://a", CA: file}, `open store "etcds://a": read CA: ` + file + ` has no certificate in PEM form`},
		{store.EtcdConfig{Endpoints: "etcds://a", CA: "/none"}, `open store "etcds://a": read CA: open /none: no such file or directory`},
		{store.EtcdConfig{Endpoints: "etcds://a", Cert: "/none"},
			`open store "etcds://a": read certificate "/none" and key "": open /none: no such file or directory`},
		{store.EtcdConfig{Endpoints: "etcd://a", User: "u"}, `open store "etcd://a": user without password, or password without user; set both`},
	} {
		c.config.Log = logrus.New()
		e, err := store.OpenEtcd(c.config)
		if err == nil {
			t.Errorf("%+v: taken", c.config)
			_ = e.Close()
		} else if err.Error() != c.want {
			t.Errorf("%+v:\ngot  %s\nwant %s", c.config, err, c.want)
		}
	}
	for _, good := range []string{"etcd://a", "etcd://a:1,[::1]:2,[fd00::1],10.0.0.1", "etcds://a.example:2379"} {
		if err := (store.EtcdConfig{Endpoints: good}).Check(); err != nil { // use Check, because opening the store would dial these hosts
			t.Errorf("%s: %v", good, err)
		}
	}
}

// The store opens without etcd, a call says why it fails, and a write that was never sent does not return ErrUncertain.
func TestUnreachableEtcdFailsCallsWithReason(t *testing.T) {
	t.Parallel()
	endpoints := "etcd://" + etcdtest.ReservePort(t) + "," + etcdtest.ReservePort(t)
	want := regexp.MustCompile("^put record k: etcd at " + endpoints + " cannot be reached; check that it runs there, and the TLS settings: " +
		`dial tcp 127\.0\.0\.1:\d+: connect: connection refused: context deadline exceeded$`)
	var e *store.Etcd
	// The earlier of the two timeouts ends the call. `make test-all` waits for the store's default timeout.
	for _, limit := range []struct{ caller, store time.Duration }{{shortTimeout, time.Hour}, {time.Hour, tiertest.Size(t, 0, shortTimeout)}} {
		e = openEtcd(t, store.EtcdConfig{Endpoints: endpoints, User: "u", Password: "p", CallTime: limit.store})
		waittest.For(t, "the reason", func() error {
			_, err := e.Put(within(t, limit.caller), store.Record{Key: "k"})
			if errors.Is(err, store.ErrUncertain) || !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("put: %v", err)
			}
			if !want.MatchString(err.Error()) {
				return err
			}
			return nil
		})
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	if _, err := e.Put(t.Context(), store.Record{Key: "k"}); !errors.Is(err, store.ErrClosed) {
		t.Errorf("put after close: %v", err)
	}
	if err := e.Follow(t.Context(), "", nil, nil); !errors.Is(err, store.ErrClosed) {
		t.Errorf("follow after close: %v", err)
	}
}

func TestEtcdConnectsByTLSAndExplainsFailures(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{TLS: true})
	if _, err := openEtcd(t, slowMachineConfig(c)).Put(t.Context(), store.Record{Key: "k"}); err != nil {
		t.Error(err)
	}
	for _, bad := range []struct {
		config store.EtcdConfig
		want   string
	}{
		{store.EtcdConfig{Endpoints: c.Endpoints, CA: etcdtest.NewAuthority(t).File, Cert: c.Cert, Key: c.Key}, "certificate signed by unknown authority"},
		{store.EtcdConfig{Endpoints: c.Endpoints, CA: c.CA}, ": "}, // the client has no certificate; the server's error text varies
		{store.EtcdConfig{Endpoints: strings.Replace(c.Endpoints, "etcds", "etcd", 1)}, "error reading server preface"},
	} {
		e := openEtcd(t, bad.config)
		waittest.For(t, "an error with "+bad.want, func() error {
			_, err := e.Get(within(t, shortTimeout), "k")
			if err == nil {
				t.Fatalf("%+v: connected", bad.config)
			}
			if !strings.Contains(err.Error(), bad.want) || !strings.Contains(err.Error(), "TLS settings") {
				return err
			}
			return nil
		})
	}
}

// loggedIn starts a cluster that requires a password, and a host that writes, follows and keeps the record "alive".
func loggedIn(t *testing.T) (*etcdtest.Cluster, *store.Etcd, *mirror) {
	t.Helper()
	c := etcdtest.Start(t, etcdtest.Config{})
	c.Protect("weft", "secret", "/weft/")
	e := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints, User: "weft", Password: "secret"})
	m := follow(t, e, "")
	var wg sync.WaitGroup
	wg.Go(func() { _ = e.Alive(t.Context(), "alive", []byte("x"), nil) })
	t.Cleanup(wg.Wait)
	create(t, e, "k")
	waittest.Until(t, "both records", func() bool { return m.has("k") && m.has("alive") })
	return c, e, m
}

// A restarted member has lost all logins. Writes, watches and leases continue.
func TestEtcdClientLogsInAgainAfterRestart(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts a lease of etcd")
	t.Parallel()
	c, e, m := loggedIn(t)
	c.StopAll()
	c.StartAll()
	create(t, e, "k2")
	waittest.Until(t, "record after the restart", func() bool { return m.has("k2") })
	time.Sleep(leaseOver) // a record that nobody keeps alive would be gone after this wait
	waittest.Until(t, "alive after the restart", func() bool { return m.has("alive") })
}

func TestEtcdWriteFailsWithWrongCredentials(t *testing.T) {
	t.Parallel()
	c, _, _ := loggedIn(t)
	for _, bad := range []struct {
		config store.EtcdConfig
		want   string
	}{
		{store.EtcdConfig{User: "weft", Password: "wrong"}, "authentication failed, invalid user ID or password"},
		{store.EtcdConfig{User: "weft", Password: "secret", Prefix: "/other/"}, "permission denied"},
		{store.EtcdConfig{}, "user name is empty"},
	} {
		bad.config.Endpoints = c.Endpoints
		bad.config.CallTime = waittest.Timeout
		_, err := openEtcd(t, bad.config).Put(t.Context(), store.Record{Key: "k"})
		if err == nil || !strings.Contains(err.Error(), bad.want) || errors.Is(err, store.ErrUncertain) {
			t.Errorf("got %v, want %s", err, bad.want)
		}
		t.Log(err)
	}
}

// A write sent to a member that hangs may still be applied.
func TestWriteToHangingEtcdReturnsErrUncertain(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	e := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints, CallTime: time.Hour})
	create(t, e, "a")
	c.Freeze(0)
	for name, write := range map[string]func() error{
		"put": func() error {
			_, err := e.Put(within(t, shortTimeout), store.Record{Key: "b"})
			return err
		},
		"delete": func() error { return e.Delete(within(t, shortTimeout), "a") },
	} {
		waittest.For(t, "an uncertain "+name, func() error {
			err := write()
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("%s: %v", name, err)
			}
			if !errors.Is(err, store.ErrUncertain) {
				return err
			}
			return nil
		})
	}
	if _, err := e.List(within(t, shortTimeout), ""); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, store.ErrUncertain) {
		t.Errorf("list: %v", err)
	}
	c.Thaw(0)
	// Whether the uncertain writes were applied or not, a repeated write has a clear outcome.
	create(t, e, "b")
	if err := e.Delete(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}

// etcd carries out the writes that are in progress when it reaches its quota, yet reports that it has no space.
func TestPutReportsTrueOutcomeWhenEtcdIsFull(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Quota: 4 << 20})
	e := openEtcd(t, slowMachineConfig(c))
	old, err := e.Put(t.Context(), store.Record{Key: "old"})
	if err != nil {
		t.Fatal(err)
	}
	const hosts = 64
	var wg sync.WaitGroup
	var written [hosts]map[string]uint64
	for i := range written {
		written[i] = map[string]uint64{}
		wg.Go(func() {
			for n := 0; ; n++ {
				key := fmt.Sprintf("k%d/%d", i, n)
				r, err := e.Put(t.Context(), store.Record{Key: key, Value: bytes.Repeat([]byte("x"), 8<<10)})
				if err != nil {
					if !strings.Contains(err.Error(), "space exceeded") || errors.Is(err, store.ErrUncertain) {
						t.Error(err)
					}
					return
				}
				written[i][key] = r.Rev
			}
		})
	}
	wg.Wait()
	want, have := map[string]uint64{}, map[string]uint64{}
	for _, w := range written {
		maps.Copy(want, w)
	}
	list, err := e.List(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range list {
		have[r.Key] = r.Rev
	}
	if d := cmp.Diff(want, have); d != "" {
		t.Errorf("records that are said to be written, and those that are (-want +got):\n%s", d)
	}
	if err := e.Remove(t.Context(), old); err != nil {
		t.Errorf("a full etcd takes deletions: %v", err)
	}
}

func TestEtcdRemoveDeletesOnlyTheGivenRevision(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	e := openEtcd(t, slowMachineConfig(c))
	old, err := e.Put(t.Context(), store.Record{Key: "a", Value: []byte("1")})
	if err != nil {
		t.Fatal(err)
	}
	now, err := e.Put(t.Context(), store.Record{Key: "a", Value: []byte("2"), Rev: old.Rev})
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Remove(t.Context(), old); !errors.Is(err, store.ErrConflict) {
		t.Errorf("the revision before: %v", err)
	}
	for range 2 { // the second iteration finds no record
		if err := e.Remove(t.Context(), now); err != nil {
			t.Error(err)
		}
	}
	if _, err := e.Get(t.Context(), "a"); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("after it: %v", err)
	}
}

func TestWritesAndWatchesSurviveEtcdLeaderFailure(t *testing.T) {
	tiertest.OnlyAll(t, "waits for elections of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	e := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints})
	m := follow(t, e, "k")
	var slowest time.Duration
	acked := map[string]bool{}
	uncertain := 0
	for i := range 200 {
		if i == 50 {
			c.Kill(c.Leader())
		}
		key := fmt.Sprintf("k%03d", i)
		start := time.Now()
		_, err := e.Put(t.Context(), store.Record{Key: key})
		slowest = max(slowest, time.Since(start))
		switch {
		case err == nil:
			acked[key] = true
		case errors.Is(err, store.ErrUncertain):
			uncertain++
		default:
			t.Errorf("put: %v", err)
		}
	}
	t.Logf("%d of 200 writes uncertain, the slowest took %v", uncertain, slowest)
	if uncertain > 10 {
		t.Errorf("%d writes uncertain", uncertain)
	}
	have := contents(t, e, "k")
	for k := range acked {
		if _, ok := have[k]; !ok {
			t.Errorf("%s was acknowledged and is lost", k)
		}
	}
	waittest.Until(t, "follower is complete", func() bool { return m.is(contents(t, e, "k")) })
}

// All members are down long enough for a lease to expire.
func TestFollowAndAliveRecoverFromEtcdOutage(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts two leases of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	e, other := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints}), openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var failing atomic.Bool
	wg.Go(func() {
		_ = e.Alive(ctx, "alive/a", []byte("host a"), func(err error) { failing.Store(err != nil) })
	})
	defer wg.Wait()
	defer cancel()
	m := follow(t, other, "")
	waittest.Until(t, "alive", func() bool { return m.has("alive/a") })
	create(t, e, "k/1")
	c.StopAll()
	time.Sleep(leaseOver) // the record must not vanish during this wait
	if !m.has("alive/a") {
		t.Error("an outage of etcd is taken for a sign about a host")
	}
	waittest.Until(t, "the report that etcd does not answer", failing.Load)
	c.StartAll()
	start := time.Now()
	create(t, e, "k/2")
	t.Logf("first write %v after the start", time.Since(start))
	waittest.Until(t, "change after the outage", func() bool { return m.has("k/2") })
	t.Logf("seen %v after the start", time.Since(start))
	waittest.For(t, "delete", func() error { return e.Delete(t.Context(), "k/1") })
	waittest.Until(t, "deletion", func() bool { return !m.has("k/1") })
	time.Sleep(leaseOver) // a record that nobody keeps alive would be gone after this wait
	waittest.Until(t, "alive after the outage", func() bool { return m.has("alive/a") })
	waittest.Until(t, "the report that etcd answers again", func() bool { return !failing.Load() })
}

// A watcher that was cut off notices deletions even if etcd has compacted them.
func TestFollowResyncsAfterEtcdCompaction(t *testing.T) {
	tiertest.OnlyAll(t, "waits for elections of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	e := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints})
	parts := strings.Split(strings.TrimPrefix(c.Endpoints, "etcd://"), ",")
	alone := openEtcd(t, store.EtcdConfig{Endpoints: "etcd://" + parts[0]})
	for i := range 10 {
		create(t, e, fmt.Sprintf("k%d", i))
	}
	m := follow(t, alone, "k")
	c.Kill(0)
	before := m.count()
	for i := range 5 {
		waittest.For(t, "delete", func() error { return e.Delete(t.Context(), fmt.Sprintf("k%d", i)) })
	}
	create(t, e, "k-new")
	c.Compact()
	want := contents(t, e, "k")
	c.Start(0)
	c.Wait()
	waittest.Until(t, "resync", func() bool { return m.is(want) })
	if m.count() == before {
		t.Error("no further snapshot")
	}
	create(t, e, "k-after")
	waittest.Until(t, "event after the resync", func() bool { return m.has("k-after") })
}

// Alive recreates its record if the record or its lease is deleted. After the process ends, the record stays until the
// lease expires.
func TestAliveRecreatesDeletedRecordUntilStopped(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts two leases of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	e := openEtcd(t, slowMachineConfig(c))
	m := follow(t, e, "alive/")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- e.Alive(ctx, "alive/a", []byte("host a"), nil) }()
	want := map[string]string{"alive/a": "host a"}
	waittest.Until(t, "alive", func() bool { return m.is(want) })
	count := func() int {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.events
	}
	waittest.Until(t, "a lease's time without an event", func() bool { // on a busy machine, a lease may run out
		before := count()
		time.Sleep(leaseOver)
		return count() == before
	})
	// The record may be recreated before the test reads it.
	deleted := m.deleted()
	gone := func() bool { return m.deleted() > deleted || m.is(map[string]string{}) }
	if err := e.Delete(t.Context(), "alive/a"); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "gone", gone)
	waittest.Until(t, "back", func() bool { return m.is(want) })
	deleted = m.deleted()
	revoked := time.Now() // the next lease begins after this moment
	leases, err := c.Client().Leases(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range leases.Leases {
		if _, err := c.Client().Revoke(t.Context(), l.ID); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			t.Fatal(err)
		}
	}
	waittest.Until(t, "gone", gone)
	waittest.Until(t, "back", func() bool { return m.is(want) })
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("alive ended with %v", err)
	}
	waittest.Until(t, "silence", func() bool { return m.is(map[string]string{}) })
	if took := time.Since(revoked); took < 5*time.Second {
		t.Errorf("silent after %v already", took)
	}
}

// If the leader hangs, no lease is lost, and a watcher is delayed only until it gives up that member.
func TestLeasesAndWatchesSurviveHangingEtcdLeader(t *testing.T) {
	tiertest.OnlyAll(t, "waits until clients give up a member of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	// Use several clients, because each may have its stream open to a different member.
	var ms []*mirror
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range 6 {
		e := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints})
		wg.Go(func() { _ = e.Alive(ctx, fmt.Sprintf("alive/%d", i), nil, nil) })
		ms = append(ms, follow(t, e, ""))
	}
	all := func() bool {
		for i := range 6 {
			if !ms[0].has(fmt.Sprintf("alive/%d", i)) {
				return false
			}
		}
		return true
	}
	waittest.Until(t, "all alive", all)
	leader := c.Leader()
	c.Freeze(leader)
	defer c.Thaw(leader)
	start := time.Now()
	create(t, openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints}), "k")
	t.Logf("written after %v", time.Since(start))
	for _, m := range ms {
		waittest.Until(t, "follower", func() bool { return m.has("k") })
	}
	t.Logf("all know after %v", time.Since(start))
	waittest.Until(t, "all alive without the leader", all)
	for _, m := range ms {
		m.mu.Lock()
		t.Logf("%d snapshots, %d events", m.snapshots, m.events)
		m.mu.Unlock()
	}
}

func TestEtcdCloseLeavesNoGoroutines(t *testing.T) {
	c := etcdtest.Start(t, etcdtest.Config{})
	before := runtime.NumGoroutine()
	e := openEtcd(t, store.EtcdConfig{Endpoints: c.Endpoints})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = e.Alive(ctx, "alive/a", nil, nil) })
	wg.Go(func() { _ = e.Follow(ctx, "", func([]store.Record) {}, func(store.Event) {}) })
	create(t, e, "k")
	cancel()
	wg.Wait()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "goroutines end", func() bool { return runtime.NumGoroutine() <= before })
}

// The check needs only the rights to weft's keys, and does not fill etcd.
func TestCheckWritableReportsNoSpaceAndAddsNoRevision(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Quota: 4 << 20})
	c.Fill()
	full, err := c.Client().Get(t.Context(), "none")
	if err != nil {
		t.Fatal(err)
	}
	err = openEtcd(t, slowMachineConfig(c)).CheckWritable(t.Context(), "a")
	if got, ok := errors.AsType[*store.NoSpaceError](err); !ok || got.Revision != full.Header.Revision {
		t.Errorf("etcd is full at revision %d: %#v", full.Header.Revision, err)
	}
	c.Free()
	c.Protect("weft", "password", "/weft/")
	config := slowMachineConfig(c)
	config.User, config.Password = "weft", "password"
	e := openEtcd(t, config)
	if err := e.CheckWritable(t.Context(), "a"); err != nil {
		t.Errorf("etcd has space again: %v", err)
	}
	if next, err := e.Put(t.Context(), store.Record{Key: "a"}); err != nil || next.Rev != uint64(full.Header.Revision)+1 {
		t.Errorf("revision %d follows %d, error %v", next.Rev, full.Header.Revision, err)
	}
}
