apiVersion: v2
name: orders
description: A database of orders, and the job that creates its tables
version: 0.1.0
