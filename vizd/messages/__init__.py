"""What clients receive, declared once. The JSON, the schemas, the tables and the types of the client follow from it."""
