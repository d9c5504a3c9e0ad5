package api_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"earshot/coordinator/api"
)

// This program drains a node, as `earshot out n2 --wait` does. Run it as root on any node.
func ExampleClient() {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	client := api.NewClient("/run/earshot.sock")
	name, err := client.Wish(ctx, api.WishRequest{Node: "n2", Out: true})
	if err != nil {
		log.Print(err)
		return
	}
	for range time.Tick(time.Second) {
		status, err := client.Status(ctx)
		if err != nil {
			log.Print(err)
			return
		}
		for _, node := range status.Nodes {
			if node.Name == name && node.State == api.StateOut {
				fmt.Println(name, "is drained")
				return
			}
		}
	}
}
