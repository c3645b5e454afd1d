"""What the tests of watched nodes share."""
