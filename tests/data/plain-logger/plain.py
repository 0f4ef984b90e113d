import logger

logger.Shipper._enriched = lambda self, line: line.rstrip()
logger.main()
