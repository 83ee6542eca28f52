package engine

import (
	"context"
	"time"
)

// SwarmTask is a task as a manager knows it, whether it has a container or not.
type SwarmTask struct {
	ServiceID    string
	Service      string `json:"-"` // Service is the service's name.
	Slot         int    // Slot is 0 in a global service.
	NodeID       string
	CreatedAt    time.Time
	DesiredState string
	Status       struct{ State, Err string }
	Spec         struct {
		Networks []struct{ Target string } // Target is a network's ID.
	}
}

// SwarmTasks returns the tasks of all services, including ended ones. It returns none unless the engine is a manager.
func (e *Engine) SwarmTasks(ctx context.Context) (list []SwarmTask, err error) {
	var info struct {
		Swarm struct{ ControlAvailable bool }
	}
	if err := e.get(ctx, "/info", &info); err != nil || !info.Swarm.ControlAvailable {
		return nil, err
	}
	tasks, err := getList[SwarmTask](ctx, e, "/tasks")
	if err != nil {
		return nil, err
	}
	services, err := getList[struct {
		ID   string
		Spec struct{ Name string }
	}](ctx, e, "/services")
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, s := range services {
		names[s.ID] = s.Spec.Name
	}
	for _, t := range tasks {
		t.Service = names[t.ServiceID]
		if t.Service != "" { // Tasks outlive a removed service for a moment.
			list = append(list, t)
		}
	}
	return list, nil
}
