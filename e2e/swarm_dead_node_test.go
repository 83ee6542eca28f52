//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	postgresImage  = "postgres:test"
	postgresServer = "initdb --no-sync --auth trust && echo 'host all all all trust' >>$PGDATA/pg_hba.conf && exec postgres -h '*' -k /tmp -F"
)

// psql returns a client of the service "db" in a node's container "psql". It sends no keepalives of its own.
func psql(t *testing.T, e *harness.Engine, args ...string) *exec.Cmd {
	t.Helper()
	c, err := e.In("psql", append([]string{"/bin/psql", "-XAt", "-d", "host=db port=5432 user=postgres dbname=postgres keepalives=0 connect_timeout=30"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// awaitQuery waits until a query on a new connection has this result.
func awaitQuery(t *testing.T, e *harness.Engine, query, want string) {
	t.Helper()
	waittest.For(t, query, func() error {
		out, err := harness.Output(psql(t, e, "-c", query))
		if err == nil && strings.TrimSpace(out) != want {
			return fmt.Errorf("the result is %q, want %q", out, want)
		}
		return err
	})
}

// sqlSession is an open connection to PostgreSQL.
type sqlSession struct{ *harness.Streamer }

func (s sqlSession) send(t *testing.T, query string) {
	t.Helper()
	if _, err := io.WriteString(s.In, query+";\n"); err != nil {
		t.Fatalf("%v: %s", err, s.Out)
	}
}

// echo waits until the server has returned a word.
func (s sqlSession) echo(t *testing.T, word string) {
	t.Helper()
	s.send(t, "select '"+word+"'")
	waittest.Until(t, "the reply "+word, func() bool { return strings.Contains(s.Out.String(), word) })
}

func (s sqlSession) ended() bool {
	return strings.Contains(s.Out.String(), "connection to server was lost")
}

// The clients are on a worker, which cannot ask the managers about tasks.
func TestPostgreSQLConnectionsEndOnlyWhenNodeDies(t *testing.T) {
	harness.OnlyNightly(t, "PostgreSQL on three nodes; in make test-all, see TestKeepaliveResetsIdleConnectionOnlyToLostTask")
	t.Parallel()
	archive := harness.WrapInGzip(t, commandOutput(t, "../hack/postgres.sh"))
	s := newDrainingSwarm(t, newCurrentHosts(t))
	worker, doomed := s.nodes[1], s.nodes[2]
	doomed.Must(t, "rm", "-f", "client") // it could not be detached from the network later
	for _, e := range s.nodes {
		e.Must(t, "import", archive, postgresImage)
	}
	worker.Must(t, "run", "-di", "--name", "psql", "--network", "green", postgresImage, "sh")
	s.manager.Must(t, "node", "update", "--label-add", "db=true", doomed.Name)
	s.manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "db", "--network", "green",
		"--constraint", "node.labels.db==true", "--user", "postgres", "--env", "PGDATA=/tmp/data", "--env", "TZ=GMT",
		"--health-cmd", "pg_isready -h 127.0.0.1", "--health-interval", "1h", "--health-start-period", "1h", "--health-start-interval", "1s",
		postgresImage, "sh", "-c", postgresServer)
	s.await(t, "db", 1, nil)
	awaitQuery(t, worker, "select 1", "1")

	t.Log("a rolling update refuses no request")
	updateUnderQueries(t, s, worker)

	sending := sqlSession{harness.StartUntilClosed(t, psql(t, worker))}
	waiting := sqlSession{harness.StartUntilClosed(t, psql(t, worker))}
	sending.echo(t, "connected")
	waiting.send(t, "select pg_sleep(3600)")
	awaitQuery(t, worker, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")

	t.Log("a stopped plugin ends no connection, although another task could reset them")
	s.manager.Must(t, "node", "update", "--label-add", "db=true", s.manager.Name)
	s.manager.Must(t, "service", "scale", "--detach", "db=2")
	s.await(t, "db", 2, nil)
	harness.Members{s.manager, doomed}.Tasks(t, "db", "green")
	doomed.Must(t, "plugin", "disable", "-f", doomed.Plugin)
	worker.AwaitPeerState(t, doomed.Name, "unreachable")
	time.Sleep(30 * time.Second) // weft would have given up the tasks of a dead node by then
	sending.echo(t, "still open")
	if waiting.ended() {
		t.Fatalf("the waiting client printed %s", waiting.Out)
	}
	doomed.Must(t, "plugin", "enable", doomed.Plugin)
	worker.AwaitPeerState(t, doomed.Name, "reachable")
	s.manager.Must(t, "service", "scale", "--detach", "db=1") // the swarm keeps the first slot
	s.await(t, "db", 1, nil)
	sending.echo(t, "last words")

	t.Log("the node of the only task loses power")
	died := time.Now()
	doomed.LAN.Wire.DeletePort(t, "p-"+doomed.Name) // or the kernel would send a FIN for each killed server
	doomed.Lose(t, "the node dies")
	s.nodes = s.nodes[:2]
	sending.send(t, "select 1")
	ends := map[string]time.Time{}
	waittest.For(t, "both connections end", func() error {
		for name, session := range map[string]sqlSession{"sends": sending, "only waits": waiting} {
			if session.ended() && ends[name].IsZero() {
				ends[name] = time.Now()
			}
		}
		if len(ends) < 2 {
			return fmt.Errorf("the sending client printed %q, and the waiting one %q", sending.Out, waiting.Out)
		}
		return nil
	})
	successor := s.nodes[:1].Tasks(t, "db", "green")[0]
	started, err := time.Parse(time.RFC3339Nano, s.manager.Must(t, "inspect", "-f", "{{.State.StartedAt}}", successor.Container))
	if err != nil {
		t.Fatal(err)
	}
	for name, end := range ends {
		delay := end.Sub(started)
		harness.Note("PostgreSQL, a client that %s: reset %.1f s after the power cut, %.1f s after the new task's start", name, end.Sub(died).Seconds(), delay.Seconds())
		if delay < 0 || delay > time.Minute*waittest.Slowdown() {
			t.Errorf("the connection of the client that %s ended %v after the new task's start", name, delay)
		}
	}
	awaitQuery(t, worker, "select 1", "1")

	worker.Must(t, "rm", "-f", "psql")
	s.manager.Must(t, "node", "rm", "--force", doomed.Name)
	s.manager.Must(t, "service", "rm", "db")
	for _, e := range s.nodes {
		e.Must(t, "rm", "-f", "client")
	}
	s.nodes.Empty(t)
	removeSoon(t, s.manager, "green")
	for _, e := range s.nodes {
		e.CheckClean(t)
	}
}

// updateUnderQueries replaces the task of "db" while a node runs one query after the other, each on a new connection.
func updateUnderQueries(t *testing.T, s drainingSwarm, e *harness.Engine) {
	t.Helper()
	old, _ := s.containers(t, "db")
	replies := map[string]int{} // by the server's address
	s.manager.Must(t, "service", "update", "--detach", "--force", "--no-resolve-image", "--update-order", "start-first", "db")
	waittest.Until(t, "the update ends", func() bool {
		ids, _ := s.containers(t, "db")
		for range 10 {
			out, err := harness.Output(psql(t, e, "-c", "select inet_server_addr()"))
			if err != nil {
				t.Fatalf("a query during the update: %v", err)
			}
			replies[strings.TrimSpace(out)]++
		}
		return len(ids) == 1 && ids[0] != old[0]
	})
	harness.Note("PostgreSQL, a rolling update: no query failed; replies by task: %v", replies)
}
