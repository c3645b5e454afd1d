"""The versions of incidents and of the summary, and the answers about a past instant."""
