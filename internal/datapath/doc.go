// Package datapath defines the desired state of the kernel as values.
//
// It owns [State] and its kinds of objects: their comparable values, their keys, and their printed
// form. It also has the facts about the host that decide how networks are set up, and the names
// that keep the objects of several instances apart.
//
// It never touches the kernel; internal/kernel does. It knows no records, networks or containers.
//
// Locking: none; everything is a value.
//
// Entry points: [State.Add], [State.Minus], [State.Without], [State.Index], [PolicySteps]. New kinds
// of objects are added to kinds.
package datapath
