import { ONCE, PAGE_SIZE, refreshAll, useApi } from '../../api/hooks';
import { Card, Empty } from '../../components/Card';
import { type Fields, Form, Input } from '../../components/Form';
import { Loaded } from '../../components/Loaded';
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';
import { setParams, useParam } from '../../lib/location';
import { FilterFields, submittedFilter, TopicField, useFilter } from './Filters';
import { CursorPager, MessageTable } from './MessageTable';

/** Lists a topic's messages by time and filter. Without a topic it asks for one. */
export function MessageBrowser({ topic: fixed }: { topic?: string }) {
  const param = useParam();
  const topic = fixed ?? param('topic');
  const params = {
    ...useFilter(),
    topic,
    from: Number(param('from')),
    to: Number(param('to')),
    cursor: param('cursor'),
    limit: PAGE_SIZE,
  };
  const query = useApi('/topics/{topic}/messages', topic ? params : null, ONCE);
  const apply = (field: Fields) => {
    setParams({ ...submittedFilter(field), from: Date.parse(field('from')) || '', to: Date.parse(field('to')) || '' });
    refreshAll();
  };
  return (
    <Card>
      <Form className="toolbar fields" onSubmit={apply}>
        {!fixed && <TopicField />}
        <Input label="From" name="from" type="datetime-local" step={1} defaultValue={format.inputTime(params.from)} />
        <Input label="Until" name="to" type="datetime-local" step={1} defaultValue={format.inputTime(params.to)} />
        <div className="fields filter">
          <FilterFields />
          <button>{t('Apply')}</button>
        </div>
      </Form>
      {topic ? (
        <Loaded query={query}>
          {({ items, next }) => (
            <>
              <MessageTable
                rows={items}
                empty={next ? 'No match so far; older messages remain to be searched' : undefined}
              />
              <CursorPager next={next} />
            </>
          )}
        </Loaded>
      ) : (
        <Empty title="Choose a topic" />
      )}
    </Card>
  );
}
