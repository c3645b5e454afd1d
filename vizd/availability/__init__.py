"""When all shards took writes, when some did not, and when this is not known."""
