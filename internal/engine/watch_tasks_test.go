package engine

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchTasksReportsHealthEvents(t *testing.T) {
	socket := serve(t, map[string]string{"/events": `
		{"Type":"container","Action":"health_status: healthy","Actor":{"Attributes":{"com.docker.swarm.task.id":"well"}}}
		{"Type":"container","Action":"health_status: unhealthy","Actor":{"Attributes":{"com.docker.swarm.task.id":"ill"}}}
		{"Type":"container","Action":"health_status: unhealthy","Actor":{"Attributes":{"name":"no task"}}}
		{"Type":"container","Action":"update","Actor":{"Attributes":{"com.docker.swarm.task.id":"well"}}}`})
	var healthy int
	var stopping []string
	err := NewClient(socket).WatchTasks(t.Context(), func() { healthy++ }, func(tasks []string) { stopping = append(stopping, tasks...) })
	if err == nil {
		t.Error("the end of the events is no error")
	}
	if healthy != 1 || !slices.Equal(stopping, []string{"ill"}) {
		t.Errorf("%d containers became healthy, and %q stop", healthy, stopping)
	}
}

// fakeManager serves the lists of a swarm with one service.
type fakeManager struct {
	updating, stopping atomic.Bool
	queries            atomic.Int64
}

func (m *fakeManager) RoundTrip(r *http.Request) (*http.Response, error) {
	m.queries.Add(1)
	body := "[]"
	switch {
	case r.URL.Path == "/services" && m.updating.Load():
		body = `[{"ID":"web","UpdateStatus":{"State":"updating"}}]`
	case r.URL.Path == "/tasks" && m.stopping.Load():
		body = `[{"ID":"old","Status":{"State":"running"}},{"ID":"older","Status":{"State":"shutdown"}}]`
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// The update began before the plugin started, and has a long --update-delay.
func TestTasksArePolledOnlyUntilUpdateEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var manager fakeManager
		var reports atomic.Int64
		manager.updating.Store(true)
		poller := newTaskPoller(&Engine{client: &http.Client{Transport: &manager}, itemLimit: maxItemSize})
		go poller.run(t.Context(), func(tasks []string) {
			reports.Add(1)
			if !slices.Equal(tasks, []string{"old"}) {
				t.Errorf("%q stop", tasks)
			}
		})
		time.Sleep(10*taskPollTime + taskPollPause/2)
		manager.stopping.Store(true)
		time.Sleep(taskPollPause + reportInterval)
		if n := reports.Load(); n != 2 {
			t.Errorf("%d reports, want one and its repetition", n)
		}

		manager.updating.Store(false)
		time.Sleep(taskPollTime + taskPollPause)
		manager.queries.Store(0)
		time.Sleep(time.Hour)
		if n := manager.queries.Load(); n > 0 {
			t.Errorf("%d queries to an idle swarm", n)
		}
	})
}
